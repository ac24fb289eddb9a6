//! Jobs: one twin update or direct method for many devices, at once or as a rollout.
//!
//! ```text
//!  partition 0: Job, JobSpec ── Directive ──► every partition: JobShare, one TargetRecord for each target
//!               Job::advance ◄── ShareReport ──┘
//! ```
//!
//! Source: IoT Hub developer guide, "Schedule jobs on multiple devices". Rollouts are Roost's own.

mod control;
mod error;
mod link;
mod origin;
mod overlap;
mod record;
mod rollout;
mod share;
mod soak;
mod spec;
mod steering;
#[cfg(test)]
mod tests;
mod transfer;
mod warnings;
mod window;

pub use control::{Job, JobEnd, JobPhase, RolloutState};
pub use error::InvalidJob;
pub use link::{FileLink, JobFile, LinkToken, named_files, with_links};
pub use origin::TransferOrigin;
pub use overlap::TwinWrites;
pub use record::{MethodResponse, TargetError, TargetFault, TargetRecord, TargetState};
pub use rollout::{Abort, AbortAction, Rollout, Wave};
pub use share::{Directive, JobCounts, JobShare, ShareMode, ShareReport};
pub use soak::{FieldKind, SoakEndCheck};
pub use spec::{JobAction, JobId, JobKind, JobSpec, JobTargets};
pub use transfer::{Container, TransferJob, TransferKind, TransferSpec, TransferStatus};
pub use window::Window;
