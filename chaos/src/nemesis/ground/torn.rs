use std::collections::BTreeSet;

use super::network::Network;

/// A guard for rules that discard packets. Dropping it removes the rules.
#[derive(Debug)]
pub(in crate::nemesis) struct PacketFilter<'a> {
    network: &'a Network,
    /// The simulated machines whose incoming packets are dropped.
    machines: BTreeSet<u64>,
}

impl Network {
    /// Returns a guard for cutting links.
    pub(in crate::nemesis) fn packet_filter(&self) -> PacketFilter<'_> {
        PacketFilter::new(self)
    }
}

impl<'a> PacketFilter<'a> {
    pub(super) fn new(network: &'a Network) -> Self {
        Self {
            network,
            machines: BTreeSet::new(),
        }
    }

    /// Starts dropping all packets that `from` sends to `to`.
    ///
    /// # Errors
    /// The rule cannot be set.
    pub(in crate::nemesis) fn cut(&mut self, from: u64, to: u64) -> anyhow::Result<()> {
        let sender = self.network.address(from);
        self.drop_matching(to, &format!("ip saddr {sender}"))
    }

    /// Starts dropping and counting the packets to `machine` that match the nftables expression `which`.
    ///
    /// # Errors
    /// The rule cannot be set.
    pub(in crate::nemesis) fn drop_matching(
        &mut self,
        machine: u64,
        which: &str,
    ) -> anyhow::Result<()> {
        self.machines.insert(machine);
        self.network.reject(machine, which)
    }

    /// Returns the number of packets dropped so far.
    ///
    /// # Errors
    /// The counters cannot be read.
    pub(in crate::nemesis) fn lost(&self) -> anyhow::Result<u64> {
        self.machines
            .iter()
            .map(|machine| self.network.lost(*machine))
            .sum()
    }
}

impl Drop for PacketFilter<'_> {
    fn drop(&mut self) {
        for machine in &self.machines {
            // Ignore errors: there is nothing to remove if adding the first rule failed.
            let _ = self.network.restore(*machine);
        }
    }
}
