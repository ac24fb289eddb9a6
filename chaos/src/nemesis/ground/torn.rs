use std::collections::BTreeSet;

use super::network::Network;

/// A guard for rules that discard packets. Dropping it removes the rules.
#[derive(Debug)]
pub(in crate::nemesis) struct PacketFilter<'a> {
    network: &'a Network,
    /// The simulated machines (places) whose incoming packets are dropped.
    places: BTreeSet<u64>,
}

impl Network {
    /// Returns a guard for cutting links.
    pub(in crate::nemesis) fn tear(&self) -> PacketFilter<'_> {
        PacketFilter::new(self)
    }
}

impl<'a> PacketFilter<'a> {
    pub(super) fn new(network: &'a Network) -> Self {
        Self {
            network,
            places: BTreeSet::new(),
        }
    }

    /// Starts dropping all packets that `from` sends to `to`.
    ///
    /// # Errors
    /// The rule cannot be set.
    pub(in crate::nemesis) fn cut(&mut self, from: u64, to: u64) -> anyhow::Result<()> {
        let sender = self.network.address(from);
        self.lose(to, &format!("ip saddr {sender}"))
    }

    /// Starts dropping and counting the packets to `place` that match the nftables expression `which`.
    ///
    /// # Errors
    /// The rule cannot be set.
    pub(in crate::nemesis) fn lose(&mut self, place: u64, which: &str) -> anyhow::Result<()> {
        self.places.insert(place);
        self.network.reject(place, which)
    }

    /// Returns the number of packets dropped so far.
    ///
    /// # Errors
    /// The counters cannot be read.
    pub(in crate::nemesis) fn lost(&self) -> anyhow::Result<u64> {
        self.places
            .iter()
            .map(|place| self.network.lost(*place))
            .sum()
    }
}

impl Drop for PacketFilter<'_> {
    fn drop(&mut self) {
        for place in &self.places {
            // Ignore errors: there is nothing to remove if adding the first rule failed.
            let _ = self.network.restore(*place);
        }
    }
}
