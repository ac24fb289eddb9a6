//! Lenient input handling for files, pipes, request bodies and pasted values.
//!
//! ```text
//!  bytes ─► Decoder ─► UTF-8, lines end with \n ─► Documents ─► many JSON documents, each with its line
//!           decode: for a complete input           document ─► the one JSON document of a short text
//!  a pasted value ─► tidy ─► without quotes, blanks and invisible characters around it
//! ```

mod decode;
mod documents;
mod id_warnings;
mod json;
mod numeric;
mod paste;

pub use decode::{Decoder, InvalidText, decode};
pub use documents::{Document, Documents, Found, Unreadable};
pub use id_warnings::IdWarnings;
pub use json::{InvalidDocument, NotJson, document};
pub(crate) use numeric::{is_changed_by_spreadsheet, is_digits};
pub use paste::{is_blank, tidy};
