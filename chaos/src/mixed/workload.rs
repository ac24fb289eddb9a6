//! The clients: one kind of work per file. Each makes sequential attempts and records their outcomes.

pub(super) mod access;
pub(super) mod commit;
pub(super) mod desired;
pub(super) mod entry;
pub(super) mod feedback;
pub(super) mod job;
pub(super) mod message;
pub(super) mod method;
pub(super) mod read;
pub(super) mod swap;
pub(super) mod takeover;
pub(super) mod upload;
