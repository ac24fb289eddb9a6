//! A fixture: an operator's machine, on which the hub's name resolves to the addresses of all nodes.

use std::fs::{self, File};
use std::path::PathBuf;
use std::process::Stdio;

use anyhow::ensure;
use roost_chaos::harness::{Fleet, roost_binary, until};
use tokio::process::{Child, Command};

use crate::recovery::hub::WAIT_TIMEOUT;

/// Runs commands in the fleet's folder, each in a mount namespace with an `/etc/hosts` of its own.
pub(crate) struct Shell {
    binary: PathBuf,
    folder: PathBuf,
    connection_string: String,
}

impl Shell {
    pub(crate) fn new(fleet: &Fleet, nodes: u64) -> anyhow::Result<Self> {
        let records = (1..=nodes).map(|id| format!("{} fleet.example.com\n", fleet.address(id)));
        fs::write(fleet.folder().join("hosts"), String::from_iter(records))?;
        Ok(Self {
            binary: fs::canonicalize(roost_binary()?)?,
            folder: fleet.folder().to_owned(),
            connection_string: fleet.connection_string().to_owned(),
        })
    }

    /// Builds a command from words that are separated by spaces. The shell first runs its variable `PREPARE`.
    pub(crate) fn command(&self, line: &str) -> Command {
        let mut command = Command::new("unshare");
        command
            .args(["--map-root-user", "--mount", "sh", "-c"])
            .args([
                r#"mount --bind hosts /etc/hosts && eval "$PREPARE" && exec "$@""#,
                "sh",
            ])
            .args(["setpriv", "--pdeathsig", "KILL"])
            .arg(&self.binary)
            .args(line.split(' '))
            .current_dir(&self.folder)
            .env("RESOLV_MULTI", "on")
            .env("NO_PROXY", "fleet.example.com")
            .env("ROOST_CONNECTION_STRING", &self.connection_string)
            .env("ROOST_CA", "ca.pem")
            .stdin(Stdio::null())
            .kill_on_drop(true);
        command
    }

    /// Returns both outputs of a command. If it fails, they are in the error.
    pub(crate) async fn run(&self, line: &str) -> anyhow::Result<String> {
        let output = self.command(line).output().await?;
        let text = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        ensure!(output.status.success(), "roost {line}: {text}");
        Ok(text)
    }

    /// Returns the outputs of a command that must fail.
    pub(crate) async fn error_of(&self, line: &str) -> String {
        self.run(line).await.expect_err(line).to_string()
    }

    /// Repeats a command until it succeeds with `text` in its outputs.
    pub(crate) async fn until_printed(&self, line: &str, text: &str) -> anyhow::Result<()> {
        let prints = async || match self.run(line).await {
            Ok(output) if output.contains(text) => Ok(()),
            // The output may be a whole backup.
            Ok(output) => Err(output.chars().take(500).collect()),
            Err(error) => Err(error.to_string()),
        };
        until(text, WAIT_TIMEOUT, prints).await
    }

    /// Starts a command whose outputs go to the file `log`.
    pub(crate) fn spawn(&self, line: &str, log: &str) -> anyhow::Result<Child> {
        let log = File::create(self.folder.join(log))?;
        let mut command = self.command(line);
        Ok(command.stdout(log.try_clone()?).stderr(log).spawn()?)
    }

    /// Starts a continuous backup. `name` names its folder, its slot and, with `.log`, its log.
    pub(crate) fn follow(&self, name: &str) -> anyhow::Result<Child> {
        fs::create_dir_all(self.folder.join(name))?;
        let line = format!("backup {name} --follow --slot {name} --interval 200ms");
        self.spawn(&line, &format!("{name}.log"))
    }

    pub(crate) fn read(&self, file: &str) -> String {
        let bytes = fs::read(self.folder.join(file)).unwrap_or_default();
        String::from_utf8_lossy(&bytes).into_owned()
    }

    pub(crate) async fn until_logged(&self, log: &str, text: &str) -> anyhow::Result<()> {
        let is_logged = async || match self.read(log) {
            logged if logged.contains(text) => Ok(()),
            logged => Err(logged),
        };
        until(text, WAIT_TIMEOUT, is_logged).await
    }
}
