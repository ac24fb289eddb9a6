//! A hub's role in a pair of sites: a primary, and a standby that follows it.

use bincode::{Decode, Encode};

use super::{Document, DocumentKind, InvalidDocument};

/// The maximum number of addresses of the other site.
const MAX_ADDRESSES: usize = 32;

/// This site's role, and how it reaches the other site. A hub that never had a standby stores none, which equals the
/// default. Backups omit this document, and a standby does not copy it.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct SiteRecord {
    /// Orders the failovers. A planned one adds 1 and a forced one 2, so the two sites never claim the same epoch.
    pub epoch: u64,
    pub role: SiteRole,
    /// The timeline of this site's own logs, from which the other site reads.
    pub timeline: u128,
    pub peer: Option<PeerSite>,
    /// The revision of the primary's settings that this standby has copied completely. Zero at the start of an epoch.
    pub copied_revision: u64,
    /// The revision that is being copied. Fences the writes of an older copy.
    pub copying_revision: u64,
}

/// What a site does with its copy of a hub. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
pub enum SiteRole {
    /// Serves clients.
    #[default]
    Primary,
    /// Replays the primary's logs.
    Standby,
    /// Becomes the primary once all partitions have ended the former primary's sessions.
    Promoting { is_forced: bool },
    /// Neither serves nor follows, and keeps its data: it may hold writes that the primary lacks.
    Demoted,
    /// Its data is being replaced by a new copy of the primary.
    Replacing,
}

/// The other site of a pair.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct PeerSite {
    /// Identifies one copy: each `roost standby create` chooses a new random value.
    pub pair: u128,
    /// The id of its cluster.
    pub cluster: u128,
    /// Its HTTPS listeners, each as `host:port`.
    pub addresses: Vec<String>,
    /// The CAs of its server certificate in PEM, instead of the system's.
    pub ca: Option<String>,
    /// Whether this cluster may dial and follow it. Only its operator can grant that, because a
    /// primary's log bypasses every check of the cluster that replays it.
    pub is_trusted: bool,
}

impl SiteRecord {
    /// The shared access policy with which the sites call each other.
    pub const POLICY: &str = "standby";
    /// The slot that retains the primary's logs for the standby.
    pub const SLOT: &str = "standby-site";
    /// The holder of [`Self::SLOT`]. Every node of the standby uses it.
    pub const SLOT_HOLDER: &str = "the standby site";

    /// Returns the record at the start of another epoch.
    pub fn in_epoch(&self, epoch: u64, role: SiteRole) -> Self {
        Self {
            epoch,
            role,
            copied_revision: 0,
            copying_revision: 0,
            ..self.clone()
        }
    }
}

impl SiteRole {
    /// Returns whether the site serves clients.
    pub const fn is_primary(self) -> bool {
        matches!(self, Self::Primary)
    }

    /// Returns whether the site serves clients, or is about to.
    pub const fn claims_primary(self) -> bool {
        matches!(self, Self::Primary | Self::Promoting { .. })
    }

    /// Returns the name used in JSON and logs.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Primary => "primary",
            Self::Standby => "standby",
            Self::Promoting { .. } => "promoting",
            Self::Demoted => "demoted",
            Self::Replacing => "replacing",
        }
    }

    /// Returns why a site in this role refuses clients, or `None` for a primary.
    pub const fn refusal(self) -> Option<&'static str> {
        match self {
            Self::Primary => None,
            Self::Standby | Self::Replacing => {
                Some("this site is the hub's standby: connect to the primary site")
            }
            Self::Promoting { .. } => Some("the hub is failing over to this site: try again"),
            Self::Demoted => {
                Some("this site is no longer the hub's primary: connect to the primary site")
            }
        }
    }
}

impl PeerSite {
    /// Checks the addresses.
    ///
    /// # Errors
    /// Fails if there are none or too many, or one is not `host:port`.
    pub fn check(&self) -> Result<(), String> {
        if !(1..=MAX_ADDRESSES).contains(&self.addresses.len()) {
            return Err(format!(
                "the other site needs 1 to {MAX_ADDRESSES} addresses, not {}",
                self.addresses.len()
            ));
        }
        let is_valid = |address: &&String| {
            address.rsplit_once(':').is_some_and(|(host, port)| {
                let is_allowed = |c: char| c.is_ascii_alphanumeric() || "-._[]:".contains(c);
                (1..=255).contains(&host.len())
                    && host.chars().all(is_allowed)
                    && port.parse::<u16>().is_ok_and(|port| port > 0)
            })
        };
        match self.addresses.iter().find(|address| !is_valid(address)) {
            Some(address) => Err(format!("the address {address:.300} is not host:port")),
            None => Ok(()),
        }
    }
}

impl Document for SiteRecord {
    const KIND: DocumentKind = DocumentKind::SiteRecord;
    const VERSION: u8 = 1;

    fn validate(&self) -> Result<(), InvalidDocument> {
        let checked = self.peer.as_ref().map_or(Ok(()), PeerSite::check);
        checked.map_err(InvalidDocument::Content)
    }
}
