//! Monitoring of a hub over all its nodes and partitions, independent of any protocol.
//!
//! | module | content |
//! |---|---|
//! | `feed` | the operations that the nodes have recorded, and the audit logs, as one stream |
//! | `telemetry` | the events of all partitions as one stream |
//! | `merge` | the merging, sharing, pacing and resuming that both use |
//! | `audit`, `request` | operators' changes and back ends' requests as records |
//! | `lag`, `overview`, `refusals` | statistics from the reports of all nodes (`survey`) |
//! | `coordinators`, `kafka_gauges` | the offsets of Kafka groups, and the metrics of their lag |
//! | `gaps` | the sequence numbers that a restore skipped, which are not lag |
//! | `problems` | the problems that need an operator's attention |
//! | `history` | the outages of nodes, and the elections of partitions |
//! | `diagnostics` | a device's errors and connections, and the nodes' samples |
//! | `duties` | background work: gauges and expiry |

#![expect(
    async_fn_in_trait,
    reason = "the trait has one implementation, so callers see that its futures are `Send`"
)]

mod audit;
mod coordinators;
mod diagnostics;
mod duties;
mod error;
mod feed;
mod gaps;
mod history;
mod kafka_gauges;
mod lag;
mod merge;
mod metrics;
mod monitor;
mod overview;
mod problems;
mod refusals;
mod request;
mod survey;
mod telemetry;
mod viewers;

pub use audit::Change;
pub use diagnostics::DiagnosticsExt;
pub use duties::run;
pub use error::MonitorError;
pub use feed::{FeedFilter, FeedReader};
pub use history::{
    ClusterHistory, Election, Outage, OutageEnd, cluster_history, with_cluster_history,
};
pub use kafka_gauges::with_kafka_lag;
pub use merge::{Batch, Cursor, Start};
pub use metrics::{count_exported, describe};
pub use monitor::Monitor;
pub use request::{Request, record_request};
pub use telemetry::{SharedEvent, TelemetryFilter, TelemetryReader};
