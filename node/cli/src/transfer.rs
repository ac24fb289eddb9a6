//! Imports and exports the registry.
//!
//! ```text
//!  file, pipe ─► Source (a thread) ─► Feed ─► request: one document a line ─► hub
//!                                      ▲ holds unconfirmed data               │
//!                                      └──────── response: progress, errors ◄─┘──► Journal, Causes
//! ```

mod causes;
mod enrollments;
mod export;
mod feed;
mod import;
mod imported;
mod journal;
mod preview;
mod report;
mod source;

pub(crate) use enrollments::{export_enrollments, import_enrollments};
pub(crate) use export::{export, export_identities_to_temporary, export_to_temporary};
pub(crate) use import::{Generations, Import, Tags};
pub(crate) use imported::Imported;
pub(crate) use preview::Preview;
