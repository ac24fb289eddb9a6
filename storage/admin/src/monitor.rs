//! The documents of monitoring: the feed of operations, connection history, consumer lag and the overview.

mod connection;
mod feed;
mod history;
mod lag;
mod overview;
mod problems;

pub use connection::{
    Connection, ConnectionEnding, ConnectionSession, ConnectionTrouble, SessionAuthentication,
};
pub use feed::{Operation, OperationPage, StreamPosition};
pub use history::{ConnectionCredential, ConnectionRecord, ConnectionSuccessor};
pub use lag::LagReport;
pub use lag::{ConsumerGroupLag, ConsumerLag, LagBasis, PartitionLag};
pub use overview::{
    NodeOverview, Overview, PartitionOverview, RefusalCount, ReplicaOverview, ThrottleOverview,
};
pub use problems::{HubProblems, NodeHealth, NodeState, Problem, ProblemKind, ProblemSeverity};
