//! A second cluster for a standby of a fleet's hub, and the addresses at which clients reach either.

use std::collections::BTreeMap;
use std::fs;
use std::net::Ipv4Addr;
use std::path::PathBuf;

use super::{Fleet, FleetPlan, HUB, address_of, claim, pki};

/// The first hub of the second cluster. The standby is an additional hub there.
const SPARE_HUB: &str = "spare.example.com";

impl Fleet {
    /// Returns the name of the first hub.
    pub fn hub(&self) -> &'static str {
        self.hub
    }

    /// Returns two folders of a second site, each with a CA and a server certificate for both sites. The nodes use the first.
    pub fn pki_folders(&self) -> [PathBuf; 2] {
        [self.folder().to_owned(), self.folder().join("other-pki")]
    }

    /// Prepares a fleet that has this one's CA and another first hub. Its server certificate is also valid for this
    /// fleet's hub and addresses. The clients of both fleets then trust the CAs in its [`Fleet::pki_folders`].
    ///
    /// # Errors
    /// As for [`Fleet::prepare`].
    pub async fn prepare_second_site(&mut self, plan: FleetPlan) -> anyhow::Result<Self> {
        let mut second = plan.prepare().await?;
        second.hub = SPARE_HUB;
        second.owner = second.owner.replace(HUB, SPARE_HUB);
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
        let folders = second.pki_folders();
        pki(
            &[],
            &second.release.binary,
            &folders[1],
            &["init", "--hub", HUB],
        )?;
        let mut trusted = String::new();
        for folder in &folders {
            pki(&[], &second.release.binary, folder, &words)?;
            trusted.push_str(&fs::read_to_string(folder.join("ca.pem"))?);
        }
        for fleet in [self, &mut second] {
            fleet.ca_pem.clone_from(&trusted);
            fleet.ca_file = fleet.folder().join("trusted.pem");
            fs::write(&fleet.ca_file, &trusted)?;
        }
        Ok(second)
    }

    /// Returns a fleet without processes, whose clients reach this one's hub through forwarders at `first_address` and
    /// the addresses after it.
    ///
    /// # Errors
    /// The addresses cannot be reserved.
    pub fn through(&self, first_address: Ipv4Addr) -> anyhow::Result<Self> {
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
            ca_file: self.ca_file.clone(),
            running: BTreeMap::new(),
            places: BTreeMap::new(),
            zones: BTreeMap::new(),
            _claim: claim(first_address)?,
        })
    }
}
