//! Backups: a whole hub as one stream of bytes.
//!
//! ```text
//!  hub ─► fetch ─► Contents ─► output (a thread) ─► frames ─► encryption ─► file, pipe
//!  file, pipe ─► encryption ─► frames ─► Contents ─► verify, restore, single devices
//! ```
//!
//! `contents` defines the order of the frames, and `frames` their layout.

mod contents;
mod encryption;
mod file_restore;
mod frames;
mod input;
mod output;
pub mod page;
mod partial;
mod repartition;
mod restoring;

pub use contents::{Backup, Contents, Found};
pub use encryption::{Recipient, generate_key};
pub(crate) use encryption::{decrypt, encrypt};
pub use file_restore::FileRestore;
pub use frames::{Frame, Kind};
pub(crate) use frames::{FrameReader, FrameWriter};
pub(crate) use input::read_frames_with_context;
pub use input::{InputArgs, is_backup, read_frames};
pub use input::{OpenBackup, first_record};
pub use output::Output;
pub use partial::PartialBackup;
pub use repartition::check_partition_count;
pub use repartition::repartition;
pub use restoring::{adjust, expiry_warnings};
pub use restoring::{check_name_is_no_address, shared_key_warning, unencrypted_key_warning};
pub use roost_files::Extract;
