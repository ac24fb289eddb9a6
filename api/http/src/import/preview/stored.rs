//! Reads the identities that a batch of a dry run names.

use std::collections::BTreeMap;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use roost_actors::client::{HubClient, HubError};
use roost_model::plain::Login;
use roost_model::{ErrorCode, Identity, IdentityRecord, Twin};

use crate::error::ApiError;

const CONCURRENT_READS: usize = 64;

/// Everything about an identity that an import can change.
#[derive(Debug, Clone)]
pub(super) struct State {
    pub(super) record: IdentityRecord,
    pub(super) twin: Twin,
    /// `None` if it has not been read, or if the device has none.
    pub(super) login: Option<Login>,
}

/// The identities that exist, among those that were read.
pub(super) type Stored = BTreeMap<Identity, State>;

/// Reads the identities, and the device of each module. The flag says whether the login is needed too.
pub(super) async fn read(
    hub: &HubClient,
    identities: Vec<(Identity, bool)>,
) -> Result<Stored, ApiError> {
    let mut needs_login: BTreeMap<Identity, bool> = BTreeMap::new();
    for (identity, with_login) in identities {
        let device = Identity::device(identity.device.clone());
        *needs_login.entry(device).or_default() |= with_login;
        needs_login.entry(identity).or_default();
    }
    let mut reads = Vec::new();
    for (identity, with_login) in needs_login {
        reads.push(read_one(hub.clone(), identity, with_login));
    }
    let reads = stream::iter(reads).buffer_unordered(CONCURRENT_READS);
    let states: Vec<Option<State>> = reads.try_collect().await?;
    let found = states.into_iter().flatten();
    Ok(Stored::from_iter(
        found.map(|state| (state.record.identity.clone(), state)),
    ))
}

async fn read_one(
    hub: HubClient,
    identity: Identity,
    with_login: bool,
) -> Result<Option<State>, ApiError> {
    let read = async {
        let view = hub.twin(&identity).await?;
        let mut state = State {
            record: view.record,
            twin: view.twin,
            login: None,
        };
        if with_login {
            state.login = hub.login(&identity.device).await?.login;
        }
        Ok::<_, HubError>(state)
    };
    match read.await {
        Ok(state) => Ok(Some(state)),
        Err(error) => match error.code() {
            ErrorCode::DeviceNotFound | ErrorCode::ModuleNotFound => Ok(None),
            _ => Err(error.into()),
        },
    }
}
