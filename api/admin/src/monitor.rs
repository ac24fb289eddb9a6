//! The documents of monitoring: the feed of operations, consumer lag and the overview.

mod feed;
mod lag;
mod overview;

pub use feed::{Operation, OperationCredential, OperationPage, StreamPosition};
pub use lag::{ConsumerGroupLag, ConsumerLag, LagBasis, PartitionLag};
pub use overview::{
    NodeOverview, Overview, PartitionOverview, RefusalCount, ReplicaOverview, ThrottleOverview,
};
