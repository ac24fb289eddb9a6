use std::fmt;

/// Counts of the operations that the invariants checked.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Evidence {
    /// Twin changes in the event stream.
    pub changes: u64,
    /// Acknowledged writes that were found in the event stream.
    pub writes: u64,
    /// Writes without an acknowledgement that were found in the event stream.
    pub unknown_done: u64,
    /// Versions that a client observed.
    pub versions: u64,
    /// Acknowledged conditional writes.
    pub swaps: u64,
    /// Notifications of desired properties.
    pub notices: u64,
    /// Connections of devices that broke.
    pub broken_connections: u64,
    /// Messages whose senders received feedback.
    pub feedback: u64,
    /// Redeliveries of messages.
    pub redelivered: u64,
    /// Messages that were delivered twice on one connection.
    pub repeated: u64,
    /// Methods that devices have run.
    pub runs: u64,
    /// Acknowledged writes of registry entries.
    pub entries: u64,
    /// Sessions that a newer one has replaced.
    pub takeovers: u64,
    /// The number of times that a device was disabled.
    pub revocations: u64,
    /// Acknowledged messages from SDK devices.
    pub sdk_messages: u64,
    /// Jobs that have run to their end.
    pub jobs: u64,
    /// Acknowledged uploads of files.
    pub uploads: u64,
    /// Partition replicas that were compared at the end of the run.
    pub replicas: u64,
    /// Connections that completed through a tunnel.
    pub tunnelled: u64,
}

impl Evidence {
    pub(super) fn and(self, other: Self) -> Self {
        Self {
            changes: self.changes + other.changes,
            writes: self.writes + other.writes,
            unknown_done: self.unknown_done + other.unknown_done,
            versions: self.versions + other.versions,
            swaps: self.swaps + other.swaps,
            notices: self.notices + other.notices,
            broken_connections: self.broken_connections + other.broken_connections,
            feedback: self.feedback + other.feedback,
            redelivered: self.redelivered + other.redelivered,
            repeated: self.repeated + other.repeated,
            runs: self.runs + other.runs,
            entries: self.entries + other.entries,
            takeovers: self.takeovers + other.takeovers,
            revocations: self.revocations + other.revocations,
            sdk_messages: self.sdk_messages + other.sdk_messages,
            jobs: self.jobs + other.jobs,
            uploads: self.uploads + other.uploads,
            replicas: self.replicas + other.replicas,
            tunnelled: self.tunnelled + other.tunnelled,
        }
    }
}

impl fmt::Display for Evidence {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Evidence {
            changes,
            writes,
            unknown_done,
            versions,
            notices,
            feedback,
            redelivered,
            repeated,
            runs,
            entries,
            takeovers,
            revocations,
            sdk_messages,
            jobs,
            uploads,
            replicas,
            tunnelled,
            ..
        } = self;
        writeln!(
            f,
            "{changes} changes of twins: {writes} acknowledged, {unknown_done} applied but unacknowledged"
        )?;
        writeln!(
            f,
            "{versions} versions read or made; {notices} notifications of desired properties"
        )?;
        write!(
            f,
            "{feedback} messages settled; delivered again: {redelivered}"
        )?;
        writeln!(f, ", on the same connection: {repeated}")?;
        writeln!(f, "{tunnelled} connections through tunnels")?;
        writeln!(f, "{runs} methods run; {entries} registry entries changed")?;
        writeln!(
            f,
            "{takeovers} sessions taken over; {revocations} devices disabled; {sdk_messages} messages of SDKs"
        )?;
        writeln!(
            f,
            "{jobs} jobs run; {uploads} files uploaded; {replicas} replicas compared"
        )
    }
}
