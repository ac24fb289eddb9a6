//! Status, health and comparisons of replicas. Nothing here changes replicated state.

pub(crate) mod comparing;
pub(crate) mod disks;
pub(crate) mod finding;
mod forecast;
pub(crate) mod health;
pub(crate) mod redundancy;
pub(crate) mod restart;
pub(crate) mod scrub;
pub(crate) mod status;
pub(crate) mod survey;
