//! Twins: state documents shared by a device and its back end.
//!
//! ```text
//!  JSON ─► Object ─► Patch (checked, encoded) ─► operation ─► TwinUpdate::apply ─► row
//!                                                                                 │
//!                                     lookups, JSON ◄── TwinRef, ObjectRef ◄──────┘
//! ```
//!
//! A twin has three sections: tags (private to the back end), desired (written by the back end) and reported (written
//! by the device). Replicas store the encoding below, which is optimized for path lookups: other values are skipped by
//! their length, without decoding or allocating.
//!
//! Source: IoT Hub developer guide, "Understand and use device twins".
//!
//! ```text
//! twin    = u8 version (1), varint etag, varint version,
//!           varint desired $version, varint reported $version,
//!           node tags, node desired, node reported          each an object
//! node    = u8 kind | flags, [varint ms since the Unix epoch], [varint $version], payload
//! kind    = 0 null  1 false  2 true  3 integer  4 double  5 text  6 array  7 object
//! flags   = 0x10 the time of the last change follows, 0x20 the section's version at that time follows too
//! payload = integer: zigzag varint    double: f64 LE     text: varint length, UTF-8
//!           array: u32 LE length, nodes    object: u32 LE length, entries in ascending order of keys
//! entry   = varint length, key, node
//! ```
//!
//! Patches are objects without flags; only they hold nulls.

mod check;
mod document;
mod encoding;
mod expansion;
mod handover;
mod json;
mod merge;
mod patch;
mod restore;
mod rules;
mod size;
mod stamp;
mod unchanged;
mod update;
mod value;
mod view;

pub use document::{InvalidTwin, Twin, TwinRef, TwinSection};
pub use expansion::{TooManyObjects, check_object_count, count_objects};
pub use handover::{CUSTOMER_TAG, SINCE_TAG};
pub use json::{ChangeNotice, DesiredNotice, DeviceTwin, Metadata, SectionJson, TwinDocument};
pub use patch::Patch;
pub use restore::StoredSection;
pub use rules::TwinViolation;
pub use stamp::Stamp;
pub use update::{
    SectionChange, TwinLimits, TwinTooLarge, TwinUpdate, TwinUpdateError, UpdatedTwin,
};
pub use value::{Object, Value};
pub use view::{ArrayRef, Entry, ObjectRef, ValueRef};

#[cfg(test)]
mod tests;
