//! The name of a file within its hub.

use std::fmt;
use std::str::FromStr;

use bincode::{Decode, Encode};
use percent_encoding::{AsciiSet, NON_ALPHANUMERIC, utf8_percent_encode};
use thiserror::Error;

use super::CONTAINER;
use crate::id::{DeviceId, HubName, PartitionId};
use crate::limits::MAX_FILE_NAME_CHARS;
use crate::partition_hash::partition_of;

/// The characters to percent-encode: all but the unreserved characters of RFC 3986 and the slash.
const ESCAPED: &AsciiSet = &NON_ALPHANUMERIC
    .remove(b'-')
    .remove(b'.')
    .remove(b'_')
    .remove(b'~')
    .remove(b'/');

/// A case-sensitive path such as `thermostat-1/logs/boot.txt`. The names of a device's files begin with its id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Encode, Decode)]
pub struct FileName(String);

/// An invalid file name.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidFileName {
    #[error("the file name is empty")]
    Empty,
    #[error(
        "the file name has {0} characters, including the device id: it must have at most {MAX_FILE_NAME_CHARS}"
    )]
    TooLong(usize),
    #[error("the file name must not contain control characters")]
    Control,
    #[error("the file name must not begin or end with a slash")]
    Absolute,
    /// Refused because HTTP clients and file systems resolve `.` and `..`.
    #[error("the file name must not contain the segments . and ..")]
    DotSegment,
}

impl FileName {
    /// # Errors
    /// Returns an error for the first rule that the text breaks.
    pub fn parse(text: &str) -> Result<Self, InvalidFileName> {
        let length = text.chars().count();
        let is_dots = |segment| matches!(segment, "." | "..");
        match length {
            0 => Err(InvalidFileName::Empty),
            _ if length > MAX_FILE_NAME_CHARS => Err(InvalidFileName::TooLong(length)),
            _ if text.contains(char::is_control) => Err(InvalidFileName::Control),
            // The router treats `a/` as `a`.
            _ if text.starts_with('/') || text.ends_with('/') => Err(InvalidFileName::Absolute),
            _ if text.split(['/', '\\']).any(is_dots) => Err(InvalidFileName::DotSegment),
            _ => Ok(Self(text.to_owned())),
        }
    }

    /// Returns the file name for a device's `blobName`. As in a URL, `.` segments are dropped.
    ///
    /// # Errors
    /// Same as [`FileName::parse`].
    pub fn of_device(device: &DeviceId, blob_name: &str) -> Result<Self, InvalidFileName> {
        let segments = blob_name.split('/').filter(|segment| *segment != ".");
        match Vec::from_iter(segments).join("/") {
            path if path.is_empty() => Err(InvalidFileName::Empty),
            path => Self::parse(&format!("{device}/{path}")),
        }
    }

    pub fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the file's partition, which is that of the device named by the first segment.
    pub fn partition(&self, count: u16) -> PartitionId {
        Self::partition_of_folder(self.0.split('/').next().unwrap_or_default(), count)
    }

    /// Returns the partition of all names with this first segment.
    pub fn partition_of_folder(folder: &str, count: u16) -> PartitionId {
        DeviceId::parse(folder).map_or(PartitionId(0), |device| partition_of(&device, count))
    }

    /// Returns the name as the path of a URL.
    pub fn encoded(&self) -> String {
        utf8_percent_encode(&self.0, ESCAPED).to_string()
    }

    /// Returns the URL under which a hub serves the file.
    pub fn url(&self, hub: &HubName) -> String {
        format!("https://{hub}/{CONTAINER}/{}", self.encoded())
    }
}

impl FromStr for FileName {
    type Err = InvalidFileName;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        Self::parse(text)
    }
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_device_may_use_ordinary_names_only_inside_its_folder() {
        let device = DeviceId::parse("cam-1").unwrap();
        let name = |text: &str| FileName::of_device(&device, text).map(|name| name.to_string());
        assert_eq!(
            name("Fotos/März 100%.jpg").unwrap(),
            "cam-1/Fotos/März 100%.jpg"
        );
        assert_eq!(name("./log.txt").unwrap(), "cam-1/log.txt");
        assert_eq!(name("/var/log/a").unwrap(), "cam-1//var/log/a");
        assert_eq!(name(""), Err(InvalidFileName::Empty));
        assert_eq!(name("a\nb"), Err(InvalidFileName::Control));
        for outside in ["../cam-2/a", "a/..", r"..\cam-2\a"] {
            assert_eq!(name(outside), Err(InvalidFileName::DotSegment));
        }
        assert!(name(&"ä".repeat(MAX_FILE_NAME_CHARS - 6)).is_ok());
        assert_eq!(
            name(&"ä".repeat(MAX_FILE_NAME_CHARS - 5)),
            Err(InvalidFileName::TooLong(MAX_FILE_NAME_CHARS + 1))
        );
        assert_eq!(FileName::parse("a/"), Err(InvalidFileName::Absolute));
        assert_eq!(FileName::parse("/a"), Err(InvalidFileName::Absolute));
    }

    #[test]
    fn a_file_is_in_its_device_partition_and_its_url_is_escaped() {
        let device = DeviceId::parse("cam-1").unwrap();
        let name = FileName::of_device(&device, "a b/#1.txt").unwrap();
        assert_eq!(name.partition(32), partition_of(&device, 32));
        assert_eq!(
            name.url(&HubName::parse("hub.example").unwrap()),
            "https://hub.example/files/cam-1/a%20b/%231.txt"
        );
    }
}
