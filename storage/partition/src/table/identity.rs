//! Rows of devices and modules.
//!
//! A row's *key suffix* is its key without the replica's prefix.

use roost_model::{DeviceId, Generation, Identity, IdentityRecord, Timestamp, codec, identity_key};

use crate::error::PartitionError;

/// Separates the device id from the module id in a module's key.
const SEPARATOR: u8 = 0;

/// When a device was created. Earlier messages with its id are from a device that was deleted.
#[derive(Debug, Clone, Copy, Default)]
pub(crate) struct Creation {
    pub(crate) generation: Generation,
    pub(crate) at: Timestamp,
}

impl Creation {
    /// Returns whether a message with this sender's generation is later. The times do not suffice if the clock was set back.
    pub(crate) fn precedes(self, generation: Generation, enqueued_at: Timestamp) -> bool {
        enqueued_at >= self.at || generation >= self.generation
    }
}

pub(crate) fn encode(record: &IdentityRecord) -> Vec<u8> {
    codec::encode(IdentityRecord::VERSION, record)
}

pub(crate) fn decode(bytes: &[u8]) -> Result<IdentityRecord, PartitionError> {
    IdentityRecord::read(bytes).map_err(|error| PartitionError::row("identity", error))
}

pub(crate) fn device_key(device: &DeviceId) -> &[u8] {
    device.as_str().as_bytes()
}

/// Returns the key suffixes between which a device's modules lie.
pub(crate) fn module_range(device: &DeviceId) -> (Vec<u8>, Vec<u8>) {
    let bound = |last| {
        let mut bound = device_key(device).to_vec();
        bound.push(last);
        bound
    };
    (bound(SEPARATOR), bound(SEPARATOR + 1))
}

/// Returns the smallest key suffix greater than the identity's.
pub(crate) fn after(identity: &Identity) -> Vec<u8> {
    let mut key = identity_key(identity);
    key.push(0);
    key
}

/// Returns the smallest key suffix greater than those of the device and its modules.
pub(crate) fn after_device(device: &DeviceId) -> Vec<u8> {
    module_range(device).1
}

/// Returns whether a key suffix is that of a device, not of a module.
pub(crate) fn is_device(suffix: &[u8]) -> bool {
    !suffix.contains(&SEPARATOR)
}

/// Splits a key suffix into unvalidated device and module ids.
pub(crate) fn split_key(suffix: &[u8]) -> Result<(&str, Option<&str>), PartitionError> {
    let text =
        std::str::from_utf8(suffix).map_err(|error| PartitionError::row("identity", error))?;
    Ok(match text.split_once(char::from(SEPARATOR)) {
        None => (text, None),
        Some((device, module)) => (device, Some(module)),
    })
}

/// Returns the device id prefix of a key suffix.
pub(crate) fn device_part(suffix: &[u8]) -> &[u8] {
    let end = suffix.iter().position(|byte| *byte == SEPARATOR);
    &suffix[..end.unwrap_or(suffix.len())]
}

/// Returns the identity that a key suffix names.
pub(crate) fn parse_key(suffix: &[u8]) -> Result<Identity, PartitionError> {
    let damaged = |_| PartitionError::row("identity", "a key is not an identity");
    match split_key(suffix)? {
        (device, None) => Ok(Identity::device(device.parse().map_err(damaged)?)),
        (device, Some(module)) => Ok(Identity::module(
            device.parse().map_err(damaged)?,
            module.parse().map_err(damaged)?,
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_devices_modules_lie_right_after_it_and_before_the_next_device() {
        let device: DeviceId = "dev".parse().unwrap();
        let (from, to) = module_range(&device);
        let key = |text: &str| identity_key(&text.parse().unwrap());
        assert!(key("dev") < from);
        for module in ["dev/a", "dev/zz", "dev/!"] {
            assert!(
                (from.clone()..to.clone()).contains(&key(module)),
                "{module}"
            );
        }
        for other in ["dev!", "dev1", "de", "dev!/a"] {
            assert!(!(from.clone()..to.clone()).contains(&key(other)), "{other}");
        }
    }

    #[test]
    fn identity_keys_round_trip() {
        for text in ["dev", "dev/mod"] {
            let identity: Identity = text.parse().unwrap();
            assert_eq!(parse_key(&identity_key(&identity)).unwrap(), identity);
        }
        assert_eq!(split_key(b"dev\0mod").unwrap(), ("dev", Some("mod")));
        assert_eq!(device_part(b"dev\0mod"), b"dev");
        assert_eq!(device_part(b"dev"), b"dev");
        assert!(parse_key(b"a\0b\0c").is_err());
        assert!(parse_key(b"").is_err());
        assert!(parse_key(&[0xff]).is_err());
    }
}
