//! The creator and inputs of an import or export job.

use std::collections::BTreeMap;

use bincode::{Decode, Encode};

use super::transfer::TransferJob;
use crate::Actions;
use crate::codec::{self, CodecError};
use crate::credential::ServiceCredential;

/// The first byte of a checkpoint with an origin. Any other checkpoint is empty or JSON, so it never begins with this
/// byte.
const VERSION: u8 = 1;

/// The credential and inputs with which a job was created. Stored in the job's checkpoint.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct TransferOrigin {
    pub credential: ServiceCredential,
    /// The actions that the job needs. It fails if the credential no longer allows one of them.
    pub actions: Actions,
    /// Whether the token covered the whole hub.
    pub covers_hub: bool,
    /// The version of each input file by name; `None` for a file that did not exist.
    pub inputs: BTreeMap<String, Option<String>>,
}

impl TransferOrigin {
    /// Returns an origin without input files.
    pub fn new(credential: ServiceCredential, actions: Actions, covers_hub: bool) -> Self {
        Self {
            credential,
            actions,
            covers_hub,
            inputs: BTreeMap::new(),
        }
    }

    /// Returns the [`TransferJob::checkpoint`] that holds this origin and the state of the runner, the task that
    /// executes the job.
    pub fn checkpoint(&self, runner_state: &[u8]) -> Vec<u8> {
        codec::encode(VERSION, &(self, runner_state))
    }
}

impl TransferJob {
    /// Returns the job's origin, or `None` if the job was created by release 0.3 or earlier, or has ended.
    ///
    /// # Errors
    /// The checkpoint is corrupt.
    pub fn origin(&self) -> Result<Option<TransferOrigin>, CodecError> {
        self.split_checkpoint().map(|(origin, _)| origin)
    }

    /// Returns the JSON from which a runner resumes; empty at the start.
    pub fn runner_state(&self) -> Vec<u8> {
        self.split_checkpoint().unwrap_or_default().1
    }

    /// Replaces the runner's state, and keeps the origin. A corrupt checkpoint stays as it is.
    pub fn set_runner_state(&mut self, json: Vec<u8>) {
        match self.origin() {
            Ok(Some(origin)) => self.checkpoint = origin.checkpoint(&json),
            Ok(None) => self.checkpoint = json,
            Err(_) => {}
        }
    }

    fn split_checkpoint(&self) -> Result<(Option<TransferOrigin>, Vec<u8>), CodecError> {
        if codec::version(&self.checkpoint) != Some(VERSION) {
            return Ok((None, self.checkpoint.clone()));
        }
        let (_, (origin, state)) =
            codec::decode::<(TransferOrigin, Vec<u8>)>(VERSION, &self.checkpoint)?;
        Ok((Some(origin), state))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::job::{TransferKind, TransferSpec, TransferStatus};
    use crate::{SymmetricKey, Timestamp};

    #[test]
    fn a_checkpoint_keeps_its_origin_and_is_plain_json_without_one() {
        let mut job = TransferJob {
            id: "j".into(),
            revision: 0,
            spec: TransferSpec {
                kind: TransferKind::Import,
                input_container: None,
                input_blob: None,
                output_container: None,
                output_blob: None,
                exclude_keys: false,
                has_twins: false,
                include_configurations: false,
                configurations_blob: None,
            },
            status: TransferStatus::Running,
            created_at: Timestamp(1),
            started_at: None,
            ended_at: None,
            progress: 0,
            failure_reason: None,
            checkpoint: Vec::new(),
        };
        job.set_runner_state(b"{}".to_vec());
        assert_eq!(job.checkpoint, b"{}");
        assert_eq!(job.runner_state(), b"{}");
        assert_eq!(job.origin(), Ok(None));

        let credential = ServiceCredential::Policy {
            name: "p".into(),
            key: SymmetricKey::from([1; 32]).fingerprint(),
        };
        let origin = TransferOrigin::new(credential, Actions::NONE, true);
        job.checkpoint = origin.checkpoint(&[]);
        job.set_runner_state(b"{}".to_vec());
        assert_eq!(job.runner_state(), b"{}");
        assert_eq!(job.origin(), Ok(Some(origin)));
    }
}
