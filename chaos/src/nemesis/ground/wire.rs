use std::io::{BufRead as _, BufReader};
use std::process::{Child, ChildStdout, Command, Stdio};

use anyhow::{Context, ensure};

use crate::nemesis::shell::run;

const PROGRAM: &str = include_str!("wire.py");

/// A user-space relay between a node's interface and the bridge that delays or throttles outgoing packets. Dropping it
/// reattaches the interface to the bridge.
#[derive(Debug)]
pub(super) struct Relay {
    program: Child,
    output: Option<BufReader<ChildStdout>>,
    bridge: String,
    /// The interface of the node outside its namespace.
    outer: String,
    /// The veth interface that replaces `outer` on the bridge. The relay uses its other end.
    bridge_port: String,
}

impl Relay {
    /// Inserts the relay with the arguments `args`. Existing connections survive.
    ///
    /// # Errors
    /// Interfaces cannot be made, or the program does not start.
    pub(super) fn create(bridge: &str, outer: &str, args: &[&str]) -> anyhow::Result<Self> {
        let bridge_port = format!("{outer}w");
        let end = format!("{outer}x");
        run(&[
            "ip",
            "link",
            "add",
            &bridge_port,
            "type",
            "veth",
            "peer",
            "name",
            &end,
        ])?;
        // From here on, every failure path removes the new interfaces.
        let program = Command::new("python3")
            .args(["-c", PROGRAM, outer, &end])
            .args(args)
            .stdin(Stdio::piped())
            .stdout(Stdio::piped())
            .spawn()
            .context("cannot start python3");
        let mut program = match program {
            Ok(program) => program,
            Err(error) => {
                let _ = run(&["ip", "link", "del", &bridge_port]);
                return Err(error);
            }
        };
        let output = program.stdout.take().map(BufReader::new);
        let mut relay = Self {
            program,
            output,
            bridge: bridge.to_owned(),
            outer: outer.to_owned(),
            bridge_port,
        };
        run(&["ip", "link", "set", &end, "up"])?;
        ensure!(relay.next_line() == "ready", "the relay did not start");
        run(&["ip", "link", "set", outer, "nomaster"])?;
        run(&[
            "ip",
            "link",
            "set",
            &relay.bridge_port,
            "master",
            bridge,
            "up",
        ])?;
        Ok(relay)
    }

    /// Stops the relay, which flushes its pending packets, and returns its final output.
    pub(super) fn end(&mut self) -> String {
        drop(self.program.stdin.take());
        let output = self.next_line();
        let _ = self.program.wait();
        output
    }

    fn next_line(&mut self) -> String {
        let mut line = String::new();
        if let Some(output) = &mut self.output {
            // The line stays empty if the relay has exited.
            let _ = output.read_line(&mut line);
        }
        line.trim().to_owned()
    }
}

impl Drop for Relay {
    fn drop(&mut self) {
        self.end();
        let _ = run(&["ip", "link", "del", &self.bridge_port]);
        let _ = run(&["ip", "link", "set", &self.outer, "master", &self.bridge]);
    }
}
