//! A second cluster for a standby of a fleet's hub, and the addresses at which clients reach either.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;

use super::{Fleet, FleetPlan, HUB, address_of, claim, pki};

/// The first hub of the second cluster. The standby is an additional hub there.
const SPARE_HUB: &str = "spare.example.com";

impl Fleet {
    /// Returns the name of the first hub.
    pub(crate) fn hub(&self) -> &'static str {
        self.hub
    }

    /// Prepares a fleet that has this one's CA and another first hub. Its server certificate is also valid for this
    /// fleet's hub and addresses.
    ///
    /// # Errors
    /// As for [`Fleet::prepare`].
    pub(crate) async fn prepare_second_site(&self, plan: FleetPlan) -> anyhow::Result<Self> {
        let mut second = plan.prepare().await?;
        second.hub = SPARE_HUB;
        second.owner = second.owner.replace(HUB, SPARE_HUB);
        second.ca_pem.clone_from(&self.ca_pem);
        for file in ["ca.pem", "ca-key.pem"] {
            fs::copy(self.folder().join(file), second.folder().join(file))?;
        }
        let mut addresses = Vec::new();
        for plan in [&self.plan, &second.plan] {
            addresses.extend((1..=plan.most).map(|id| address_of(plan, id).to_string()));
        }
        let mut words = vec!["issue", "server", "--dns", SPARE_HUB, "--dns", self.hub];
        for address in &addresses {
            words.extend(["--ip", address]);
        }
        pki(&[], &second.release.binary, second.folder(), &words)?;
        Ok(second)
    }

    /// Returns a fleet without processes, whose clients reach this one's hub through forwarders at `first_address` and
    /// the addresses after it.
    ///
    /// # Errors
    /// The addresses cannot be reserved.
    pub(crate) fn through(&self, first_address: Ipv4Addr) -> anyhow::Result<Self> {
        Ok(Self {
            plan: FleetPlan {
                first_address,
                ..self.plan.clone()
            },
            hub: self.hub,
            release: self.release.clone(),
            releases: BTreeMap::new(),
            pki_launcher: Vec::new(),
            trims_at_once: false,
            owner: self.owner.clone(),
            cluster_key: self.cluster_key.clone(),
            ca_pem: self.ca_pem.clone(),
            running: BTreeMap::new(),
            places: BTreeMap::new(),
            zones: BTreeMap::new(),
            _claim: claim(first_address)?,
        })
    }
}
