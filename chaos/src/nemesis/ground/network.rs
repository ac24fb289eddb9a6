use std::fmt::Display;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr};

use anyhow::Context;
use rustix::process::{Pid, Signal};

use super::wire::Relay;
use crate::nemesis::shell::run;

/// The nftables table of a run, in each namespace.
const TABLE: &str = "roost";
/// The interface of a node in its namespace.
const PORT: &str = "eth0";

/// A network namespace for each simulated machine, joined by a bridge that the clients also use. `T` is the
/// run's tag, which distinguishes concurrent runs.
///
/// ```text
///  clients ── bridge 10.213.T.254 ─┬─ veth ─ [namespace 1: 10.213.T.1, node]
///                                  ├─ veth ─ [namespace 2: 10.213.T.2, node]
///                                  └─ …
/// ```
#[derive(Debug)]
pub(in crate::nemesis) struct Network {
    tag: u8,
    machines: u64,
}

impl Network {
    /// Creates the namespaces and checks that packet filtering works.
    ///
    /// # Errors
    /// This host or its kernel does not permit it.
    pub(super) fn create(tag: u8, machines: u64) -> anyhow::Result<Self> {
        // From here on, `Drop` cleans up after any failure.
        let network = Self { tag, machines };
        let bridge = network.bridge();
        let own = format!("10.213.{tag}.254/24");
        run(&["ip", "link", "add", &bridge, "type", "bridge"])?;
        run(&["ip", "address", "add", &own, "dev", &bridge])?;
        run(&["ip", "link", "set", &bridge, "up"])?;
        for machine in 1..=machines {
            let namespace = network.namespace(machine);
            let outer = network.outer(machine);
            let address = format!("{}/24", network.address(machine));
            run(&["ip", "netns", "add", &namespace])?;
            let mut pair = vec!["ip", "link", "add", &outer, "type", "veth"];
            pair.extend(["peer", "name", PORT, "netns", &namespace]);
            run(&pair)?;
            run(&["ip", "link", "set", &outer, "master", &bridge, "up"])?;
            run(&[
                "ip", "-n", &namespace, "address", "add", &address, "dev", PORT,
            ])?;
            run(&["ip", "-n", &namespace, "link", "set", PORT, "up"])?;
            run(&["ip", "-n", &namespace, "link", "set", "lo", "up"])?;
            network.filter(machine, &format!("add table inet {TABLE}"))?;
            network.restore(machine)?;
        }
        Ok(network)
    }

    pub(in crate::nemesis) fn address(&self, machine: u64) -> Ipv4Addr {
        let last = u8::try_from(machine).unwrap_or(u8::MAX);
        Ipv4Addr::new(10, 213, self.tag, last)
    }

    pub(in crate::nemesis) fn address_v6(&self, machine: u64) -> Ipv6Addr {
        let last = u16::try_from(machine).unwrap_or(u16::MAX);
        Ipv6Addr::new(0xfd00, 0x213, self.tag.into(), 0, 0, 0, 0, last)
    }

    /// Gives the clients and every machine an IPv6 address, too.
    pub(in crate::nemesis) fn add_ipv6(&self) -> anyhow::Result<()> {
        let own = format!("{}/64", self.address_v6(254));
        run(&["ip", "address", "add", &own, "dev", &self.bridge(), "nodad"])?;
        (1..=self.machines).try_for_each(|machine| {
            self.change_address(machine, "add", self.address_v6(machine).into())
        })
    }

    /// Adds or deletes an address on the interface of `machine`. `verb` is `add` or `del`.
    pub(in crate::nemesis) fn change_address(
        &self,
        machine: u64,
        verb: &str,
        ip: IpAddr,
    ) -> anyhow::Result<()> {
        let namespace = self.namespace(machine);
        let address = format!("{ip}/{}", if ip.is_ipv4() { 24 } else { 64 });
        let mut args = vec![
            "ip", "-n", &namespace, "address", verb, &address, "dev", PORT,
        ];
        args.extend(ip.is_ipv6().then_some("nodad"));
        run(&args).map(drop)
    }

    /// Sets the link of `machine` up or down, as if its network cable were plugged in or pulled out.
    pub(in crate::nemesis) fn set_link_up(&self, machine: u64, is_up: bool) -> anyhow::Result<()> {
        run(&[
            "ip",
            "link",
            "set",
            &self.outer(machine),
            if is_up { "up" } else { "down" },
        ])
        .map(drop)
    }

    /// Returns the command prefix that enters the namespace of `machine`. The PID is preserved.
    pub(in crate::nemesis) fn launcher(&self, machine: u64) -> Vec<String> {
        let namespace = format!("--net=/run/netns/{}", self.namespace(machine));
        vec!["nsenter".to_owned(), namespace, "--".to_owned()]
    }

    /// Starts dropping and counting the packets to `machine` that match the nftables expression `which`.
    pub(super) fn reject(&self, machine: u64, which: &str) -> anyhow::Result<()> {
        let rules = format!(
            "add table inet {TABLE}; \
             add chain inet {TABLE} input {{ type filter hook input priority 0; }}; \
             add rule inet {TABLE} input {which} counter drop"
        );
        self.filter(machine, &rules)?;
        Ok(())
    }

    /// Returns the number of packets that the filter rules of `machine` have dropped.
    pub(super) fn lost(&self, machine: u64) -> anyhow::Result<u64> {
        let rules = self.filter(machine, &format!("list table inet {TABLE}"))?;
        let counts = rules.split("counter packets ").skip(1);
        let counts = counts.map(|rest| rest.split(' ').next().unwrap_or_default().parse::<u64>());
        counts
            .sum::<Result<u64, _>>()
            .context("invalid nft counter")
    }

    /// Removes all filter rules of a machine.
    pub(super) fn restore(&self, machine: u64) -> anyhow::Result<()> {
        self.filter(machine, &format!("delete table inet {TABLE}"))?;
        Ok(())
    }

    /// Sends a node's packets through a queueing discipline of this kind from now on, if the kernel has it.
    pub(super) fn shape(&self, machine: u64, queue: &[&str]) -> anyhow::Result<()> {
        let namespace = self.namespace(machine);
        let mut args = vec!["tc", "-n", &namespace, "qdisc", "add", "dev", PORT, "root"];
        args.extend(queue);
        run(&args)?;
        Ok(())
    }

    /// The statistics of a machine's queueing discipline.
    pub(super) fn queue(&self, machine: u64) -> anyhow::Result<String> {
        let namespace = self.namespace(machine);
        run(&["tc", "-n", &namespace, "-s", "qdisc", "show", "dev", PORT])
    }

    /// Removes the queueing discipline of a machine.
    pub(super) fn unshape(&self, machine: u64) {
        let namespace = self.namespace(machine);
        let _ = run(&["tc", "-n", &namespace, "qdisc", "del", "dev", PORT, "root"]);
    }

    /// Routes a node's packets through a user-space relay with the arguments `args`.
    pub(super) fn relay(&self, machine: u64, args: &[&str]) -> anyhow::Result<Relay> {
        Relay::create(&self.bridge(), &self.outer(machine), args)
    }

    pub(in crate::nemesis) fn filter(&self, machine: u64, rules: &str) -> anyhow::Result<String> {
        run(&[
            "ip",
            "netns",
            "exec",
            &self.namespace(machine),
            "nft",
            rules,
        ])
    }

    /// The interface of a node outside its namespace.
    fn outer(&self, machine: u64) -> String {
        outer(self.tag, machine)
    }

    pub(in crate::nemesis) fn bridge(&self) -> String {
        bridge(self.tag)
    }

    fn namespace(&self, machine: u64) -> String {
        namespace(self.tag, machine)
    }
}

impl Drop for Network {
    fn drop(&mut self) {
        for machine in 1..=self.machines {
            remove(self.tag, &machine.to_string());
        }
        let _ = run(&["ip", "link", "del", &self.bridge()]);
    }
}

/// Removes the leftovers of a killed run, starting with its nodes.
pub(super) fn sweep(tag: u8) {
    let Ok(spaces) = run(&["ip", "netns", "list"]) else {
        return;
    };
    let names = spaces.lines().filter_map(|line| line.split(' ').next());
    let prefix = namespace(tag, "");
    for machine in names.filter_map(|name| name.strip_prefix(&prefix)) {
        let inside = run(&["ip", "netns", "pids", &namespace(tag, machine)]).unwrap_or_default();
        let inside = inside.lines().filter_map(|line| line.trim().parse().ok());
        for process in inside.filter_map(Pid::from_raw) {
            let _ = rustix::process::kill_process(process, Signal::KILL);
        }
        remove(tag, machine);
    }
    let _ = run(&["ip", "link", "del", &bridge(tag)]);
}

/// Deletes a namespace and its veth pair. The kernel's own cleanup is asynchronous, and could collide with the next
/// run's names.
fn remove(tag: u8, machine: &str) {
    let _ = run(&["ip", "link", "del", &outer(tag, machine)]);
    let _ = run(&["ip", "netns", "del", &namespace(tag, machine)]);
}

fn outer(tag: u8, machine: impl Display) -> String {
    format!("roost{tag}-{machine}")
}

fn bridge(tag: u8) -> String {
    format!("roost{tag}-br")
}

fn namespace(tag: u8, machine: impl Display) -> String {
    format!("roost-{tag}-{machine}")
}
