//! Requests for key-value entries, and for the logins and connection histories stored in them.

use bincode::{Decode, Encode};
use roost_model::kv::{Key, Transaction};
use roost_model::plain::{Login, TopicRange};
use roost_model::{DeviceId, ETag, Identity, Precondition, SequenceNumber};

/// Reads entries by their keys.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadEntries(pub(crate) Vec<Key>);

/// Reads the entries of the leading keys, until they fill a page.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadEntryPage(pub(crate) Vec<Key>);

/// Reads the next entries that begin with a prefix.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ListEntries {
    pub(crate) prefix: Key,
    pub(crate) after: Option<Vec<u8>>,
    pub(crate) limit: u32,
}

/// Counts the entries that begin with a prefix.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct CountEntries(pub(crate) Key);

/// Reads the first page of retained messages in a list of ranges.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct FindRetained {
    pub(crate) ranges: Vec<TopicRange>,
    /// The topic after which the first range begins.
    pub(crate) after: Option<String>,
}

/// Changes entries.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct WriteEntries(pub(crate) EntryWrite);

/// The change in a [`WriteEntries`]. Variants are encoded by position, and other requests have later positions as tags.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) enum EntryWrite {
    Commit(Transaction),
    RemoveRetained(Vec<(String, SequenceNumber)>),
}

/// Reads an identity's last connections.
#[derive(Debug, Clone, Encode, Decode)]
pub struct ReadHistory(pub Identity);

/// Reads a device's login.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct ReadLogin(pub(crate) DeviceId);

/// Replaces logins and closes the revoked sessions. The response has one item per login.
#[derive(Debug, Clone, Encode, Decode)]
pub(crate) struct SetLogins(pub(crate) Vec<(DeviceId, Login, Precondition)>);

/// A device's login, with its identity's ETag and status.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct LoginView {
    /// The login, or `None` if the device never had one.
    pub login: Option<Login>,
    /// The identity's ETag, which also changes with the login.
    pub etag: ETag,
    pub is_enabled: bool,
}
