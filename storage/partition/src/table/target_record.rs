//! The encoding of a job's per-target records.
//!
//! ```text
//! version 1   TargetRecord
//! version 2   TargetRecord without its error, ApplyFailure     since level 8
//! ```
//!
//! An error that the leader has proposed is text in the log entry, and therefore equal on all replicas. Each replica
//! finds an [`ApplyFailure`] by itself, so version 2 stores its code, and the reader supplies the text.

use bincode::{Decode, Encode};
use roost_model::job::{TargetError, TargetFault, TargetRecord};
use roost_model::{TwinSection, codec};

use crate::error::PartitionError;
use crate::rejection::Rejection;
use crate::rules::ApplyRules;

const TEXT_VERSION: u8 = 1;
const CODED_VERSION: u8 = 2;

/// Why applying an operation has failed a target. Variants are encoded by position: append only.
#[derive(Debug, Clone, Copy, Encode, Decode)]
pub(crate) enum ApplyFailure {
    NotFound,
    TwinUpdate(Rejection),
}

impl ApplyFailure {
    /// Returns the error for rows below level 8 and for events. Replicas of all releases must produce the same bytes,
    /// so these texts must never change.
    pub(crate) fn frozen_error(self) -> TargetError {
        let Self::TwinUpdate(rejection) = self else {
            let text = "the device does not exist, or was deleted after the job began";
            return TargetError::new(TargetFault::DeviceNotFound, text);
        };
        let text = match rejection {
            Rejection::DeviceNotFound => "there is no such device",
            Rejection::ModuleNotFound => "the device has no such module",
            Rejection::TwinChanged => "the twin has changed since it was read",
            Rejection::TwinTooLarge(TwinSection::Tags) => {
                "the twin's tags would be larger than they may"
            }
            Rejection::TwinTooLarge(TwinSection::Desired) => {
                "the twin's properties.desired would be larger than they may"
            }
            Rejection::Moving => "the device is moving to another hub: repeat the change there",
            // A twin update returns no other rejection.
            other => other.code().name(),
        };
        TargetError::new(TargetFault::TwinUpdateRefused, text)
    }
}

/// Encodes a record. If there is a `failure`, it replaces the record's error.
pub(crate) fn encode(
    mut record: TargetRecord,
    failure: Option<ApplyFailure>,
    rules: ApplyRules,
) -> Vec<u8> {
    match failure {
        Some(failure) if rules.stores_failure_codes => {
            record.error = None;
            return codec::encode(CODED_VERSION, &(record, failure));
        }
        Some(failure) => record.error = Some(failure.frozen_error()),
        None => {}
    }
    codec::encode(TEXT_VERSION, &record)
}

/// Decodes the arguments of [`encode`].
pub(crate) fn decode_parts(
    bytes: &[u8],
) -> Result<(TargetRecord, Option<ApplyFailure>), PartitionError> {
    let parts = if codec::version(bytes) == Some(TEXT_VERSION) {
        codec::decode(TEXT_VERSION, bytes).map(|(_, record)| (record, None))
    } else {
        codec::decode(CODED_VERSION, bytes).map(|(_, (record, failure))| (record, Some(failure)))
    };
    parts.map_err(|error| PartitionError::row("partition", error))
}

pub(crate) fn decode(bytes: &[u8]) -> Result<TargetRecord, PartitionError> {
    let (mut record, failure) = decode_parts(bytes)?;
    let error = failure.map(|failure| match failure {
        ApplyFailure::NotFound => TargetError::not_found(),
        ApplyFailure::TwinUpdate(rejection) => {
            TargetError::new(TargetFault::TwinUpdateRefused, rejection.to_string())
        }
    });
    record.error = error.or(record.error);
    Ok(record)
}

#[cfg(test)]
mod tests {
    use roost_model::job::JobKind;
    use roost_model::{Generation, Level, Timestamp};

    use super::*;

    #[test]
    fn a_failure_is_stored_as_a_text_below_level_8_and_as_a_code_from_then_on() {
        let too_large = |section| ApplyFailure::TwinUpdate(Rejection::TwinTooLarge(section));
        for (failure, fault, text) in [
            (
                ApplyFailure::NotFound,
                TargetFault::DeviceNotFound,
                "the device does not exist, or was deleted after the job began",
            ),
            (
                too_large(TwinSection::Tags),
                TargetFault::TwinUpdateRefused,
                "the twin's tags would be larger than they may",
            ),
            (
                too_large(TwinSection::Desired),
                TargetFault::TwinUpdateRefused,
                "the twin's properties.desired would be larger than they may",
            ),
            (
                ApplyFailure::TwinUpdate(Rejection::Moving),
                TargetFault::TwinUpdateRefused,
                "the device is moving to another hub: repeat the change there",
            ),
        ] {
            let record = TargetRecord::pending(JobKind::UpdateTwin, Generation(1), Timestamp(1));
            let shown = TargetRecord {
                error: Some(TargetError::new(fault, text)),
                ..record.clone()
            };
            let old = encode(record.clone(), Some(failure), ApplyRules::at(Level::V0_4));
            assert_eq!(old, codec::encode(1, &shown));
            let new = encode(record, Some(failure), ApplyRules::at(Level::V0_5));
            assert!(!String::from_utf8_lossy(&new).contains(text));
            assert_eq!(decode(&old).unwrap(), shown);
            assert_eq!(decode(&new).unwrap(), shown);
            assert_eq!(encode(shown, None, ApplyRules::at(Level::V0_5)), old);
        }
    }
}
