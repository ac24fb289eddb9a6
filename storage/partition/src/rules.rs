//! The behaviours of `apply` that depend on the level of a log entry.
//!
//! Logs, archives and standbys hold entries of every level. Each entry is applied by the rules of its own level, so that
//! replicas store the same bytes wherever they have stopped. The level of a rule therefore never changes.

use roost_model::Level;

/// How the entries of one level are applied.
#[derive(Debug, Clone, Copy)]
#[expect(
    clippy::struct_excessive_bools,
    reason = "each is an independent branch"
)]
pub(crate) struct ApplyRules {
    pub(crate) level: Level,

    /// A will waits for its delay, gets an expiry, and is dropped if it is outdated or no longer permitted.
    pub(crate) delays_wills: bool,
    /// The retained messages of a deleted device become tombstones, rather than being deleted.
    pub(crate) keeps_retained_tombstones: bool,
    /// The time of a device's last message outlasts its session.
    pub(crate) saves_last_messages: bool,
    /// A device takes over the times of connection and activity of a plain MQTT client that disconnects.
    pub(crate) copies_client_times: bool,
    /// The event index is stored.
    pub(crate) indexes_events: bool,
    /// An import makes the leader apply the matching configurations again.
    pub(crate) reapplies_configurations: bool,
    /// A leaf device's parent scope may be free text.
    pub(crate) allows_free_text_scopes: bool,
    /// An upload counts against the quota from its start.
    pub(crate) charges_uploads: bool,
    /// Deleting a device ends its uploads.
    pub(crate) ends_uploads_with_device: bool,
    /// Each attempt of a job's target has its own start time.
    pub(crate) times_each_attempt: bool,
    /// Targets of equal generations have separate download links.
    pub(crate) separates_links: bool,
    /// A completed target can still fail during the wait between waves.
    pub(crate) fails_completed_targets: bool,
    /// An expired MQTT message becomes a dead letter even if the queue is full.
    pub(crate) dead_letters_bypass_queue: bool,

    /// An alarm's events have its severity, and the time at which it was cleared.
    pub(crate) announces_severity: bool,
    /// A cleared alarm is added to the history.
    pub(crate) keeps_past_alarms: bool,
    /// A gateway's notice does not count as its child's message.
    pub(crate) distinguishes_notices: bool,
    /// A QoS 2 receipt has a digest of its message.
    pub(crate) digests_receipts: bool,
    /// A module that awaits its restored generation is marked.
    pub(crate) marks_pending_modules: bool,
    /// A file records that staged blocks were dropped.
    pub(crate) marks_dropped_blocks: bool,
    /// A target's record stores the code of a failure, rather than its text.
    pub(crate) stores_failure_codes: bool,
    /// The event index has postings of topics.
    pub(crate) indexes_topics: bool,

    /// A large append is stored as several batches.
    pub(crate) splits_batches: bool,
    /// A fork records the event numbers that it skips, and a forced failover its counters.
    pub(crate) records_forks: bool,
    /// The event of an import that merges a twin reports a patch, rather than a replacement.
    pub(crate) announces_merges: bool,

    /// Events are stored in packs.
    pub(crate) packs_events: bool,
    /// Revoking certificates ends their sessions, and a new device inherits none.
    pub(crate) enforces_revocations: bool,
    /// The entry has a digest, which a standby stores when it replays the entry.
    pub(crate) has_digest: bool,

    /// Enqueue times and the times of last messages follow a clock that was set back.
    pub(crate) follows_clock: bool,
    /// An alarm whose event is late stores the time of that event.
    pub(crate) times_alarm_events: bool,
    /// A past alarm on silence has the time of the message before the silence, rather than of the one that ended it.
    pub(crate) keeps_start_of_silence: bool,
    /// A device that is deleted long after its last message is remembered as long as its events.
    pub(crate) records_deleted_devices: bool,
    /// A change of a device's customer sets the tag `customerSince`, and earlier alarms give way to new ones.
    pub(crate) records_handovers: bool,
}

impl ApplyRules {
    /// The rules for rows that are changed outside a log, as by a restore. Every serving cluster can read the result.
    pub(crate) const FLOOR: Self = Self::at(Level::FLOOR);

    pub(crate) const fn at(level: Level) -> Self {
        let since_0_4 = level.0 >= Level::V0_4.0;
        let since_0_5 = level.0 >= Level::V0_5.0;
        let since_0_6 = level.0 >= Level::V0_6.0;
        let since_0_7 = level.0 >= Level::V0_7.0;
        let since_0_8 = level.0 >= Level::V0_8.0;
        Self {
            level,

            delays_wills: since_0_4,
            keeps_retained_tombstones: since_0_4,
            saves_last_messages: since_0_4,
            copies_client_times: since_0_4,
            indexes_events: since_0_4,
            reapplies_configurations: since_0_4,
            allows_free_text_scopes: since_0_4,
            charges_uploads: since_0_4,
            ends_uploads_with_device: since_0_4,
            times_each_attempt: since_0_4,
            separates_links: since_0_4,
            fails_completed_targets: since_0_4,
            dead_letters_bypass_queue: since_0_4,

            announces_severity: since_0_5,
            keeps_past_alarms: since_0_5,
            distinguishes_notices: since_0_5,
            digests_receipts: since_0_5,
            marks_pending_modules: since_0_5,
            marks_dropped_blocks: since_0_5,
            stores_failure_codes: since_0_5,
            indexes_topics: since_0_5,

            splits_batches: since_0_6,
            records_forks: since_0_6,
            announces_merges: since_0_6,

            packs_events: since_0_7,
            enforces_revocations: since_0_7,
            has_digest: since_0_7,

            follows_clock: since_0_8,
            times_alarm_events: since_0_8,
            keeps_start_of_silence: since_0_8,
            records_deleted_devices: since_0_8,
            records_handovers: since_0_8,
        }
    }
}
