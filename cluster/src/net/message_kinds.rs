//! The registry of message kinds between nodes. Numbers are never reused.
//!
//! A new call implements [`PeerCall`](crate::net::peer_call::PeerCall).

/// Call: a vote request of a group.
pub(crate) const VOTE: u8 = 1;
/// Call: a pre-vote request of a group.
pub(crate) const PRE_VOTE: u8 = 2;
/// Call: one append request of a group, outside a stream.
pub(crate) const APPEND: u8 = 3;
/// Call: a group's leader transfers its leadership.
pub(crate) const TRANSFER_LEADER: u8 = 4;
/// Call: checks whether the peer has lost its link to a third node.
pub(crate) const LOST_LINK: u8 = 5;
/// Call: checks whether the cluster exists, and fetches the caller's last admitted start.
pub(crate) const PROBE: u8 = 6;
/// Call: a proposal for the meta group's leader.
pub(crate) const META_PROPOSE: u8 = 7;
/// Call: asks a group's leader whether the caller has been removed from the membership.
pub(crate) const RELEASED: u8 = 8;
/// Call: fetches the groups that the peer leads, with their voters.
pub(crate) const LEADER_REPORTS: u8 = 9;
/// Call: asks the peer to confirm the caller's leadership claims.
pub(crate) const CONFIRM: u8 = 10;
/// Call: fetches the read indexes of groups that the peer leads.
pub(crate) const COMMIT_INDEXES: u8 = 11;
/// Call: fetches a replica's applied index, and its checksum at a given entry.
pub(crate) const CHECKSUM: u8 = 12;
/// Call: the caller is stopping, and must not be handed leaderships any more.
pub(crate) const LEAVING: u8 = 13;
/// Call: reads the peer's clocks.
pub(crate) const CLOCK: u8 = 14;
/// Call: answered when the peer has applied a revision of the meta state.
pub(crate) const AWAIT_REVISION: u8 = 15;
/// Call: a message for a hub's `Service`.
pub(crate) const SERVICE_CALL: u8 = 16;
/// Call: fetches the peer's server certificates.
pub(crate) const SERVER_CERTIFICATES: u8 = 18;
/// Call: fetches the peer's disk usage and replica load.
pub(crate) const USAGE: u8 = 19;
/// Call: a request about floating IPs.
pub(crate) const ADDRESSES: u8 = 20;
/// Call: compares the peer's log of a group with the caller's.
pub(crate) const HISTORY: u8 = 21;
/// Call: fetches the peer's release, disk space and replica states.
pub(crate) const REPORT: u8 = 22;
/// Call: the checksum of a slice of the peer's replica.
pub(crate) const SCRUB: u8 = 23;
/// Call: tells the peer to rescue a partition by forking its replica.
pub(crate) const FORK: u8 = 24;
/// Call: the health of the peer's stores.
pub(crate) const STORES: u8 = 25;
/// Call: reads or changes the backup slots of a partition that the peer leads.
pub(crate) const SLOT: u8 = 26;
/// Call: fetches the backup slots of all partitions that the peer leads.
pub(crate) const LED_SLOTS: u8 = 27;
/// Call: drains the peer or reads its progress, or tells it that the caller is drained.
pub(crate) const DRAIN: u8 = 40;
/// Call: fetches the site modes of partitions that the peer leads.
pub(crate) const SITE_MODES: u8 = 41;
/// Call: tells the peer to erase its replicas of a hub whose data is being replaced.
pub(crate) const ERASE_REPLICAS: u8 = 42;
/// Call: tells the peer how full the caller's disk is.
pub(crate) const DISK_NOTICE: u8 = 43;
/// Call: fetches the use of the peer's disk.
pub(crate) const DISK_REPORT: u8 = 44;
/// Call: asks which events the peer's replica has, before a snapshot.
pub(crate) const HELD_EVENTS: u8 = 45;
/// Call: like [`ERASE_REPLICAS`], but the peer keeps and describes its events.
pub(crate) const ERASE_EXCEPT_EVENTS: u8 = 50;
/// Call: fetches what the peer knows about a standby's replay.
pub(crate) const REPLAY_PROGRESS: u8 = 51;
/// Call: asks whether the peer would start again, and with which certificates.
pub(crate) const RESTART_REPORT: u8 = 55;
/// Call: lists the damaged events that only the peer has, or gives them up.
pub(crate) const DAMAGED_EVENTS: u8 = 56;
/// Call: tells the peer when the caller's node certificate expires.
pub(crate) const CERTIFICATE_EXPIRY: u8 = 57;
/// Call: fetches what a voter knows about its own starts and the caller's.
pub(crate) const STARTS: u8 = 58;

/// Stream: append requests of a group and their responses, in order.
pub(crate) const APPEND_STREAM: u8 = 1;
/// Stream: a group's snapshot.
pub(crate) const SNAPSHOT: u8 = 2;
/// Stream: a part of a backup, from the peer to the caller.
pub(crate) const BACKUP: u8 = 3;
/// Stream: the connections to an address that the caller holds.
pub(crate) const CONNECTIONS: u8 = 4;
/// Stream: a page of a partition's log for a subscriber.
pub(crate) const LOG_PAGE: u8 = 5;
/// Stream: the events that a new standby lacks, from the peer to the caller.
pub(crate) const MISSING_EVENTS: u8 = 8;
/// Stream: events that the peer stages for a new standby.
pub(crate) const STAGE_EVENTS: u8 = 9;
/// Stream: a stream for a hub's `Service`.
pub(crate) const SERVICE_STREAM: u8 = 16;

/// Call or stream: wraps another kind for a hub other than the first.
pub(crate) const HUB_ENVELOPE: u8 = 17;

/// Returns whether elections, leases or reads depend on the call, so that it takes priority over client traffic.
pub(crate) fn is_urgent_call(kind: u8) -> bool {
    matches!(
        kind,
        VOTE | PRE_VOTE
            | APPEND
            | TRANSFER_LEADER
            | LOST_LINK
            | CONFIRM
            | COMMIT_INDEXES
            | LEAVING
            | CLOCK
            | ADDRESSES
            | HISTORY
            | STARTS
            | STORES
            | DISK_NOTICE
    )
}
