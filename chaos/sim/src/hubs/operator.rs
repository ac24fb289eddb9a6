//! An operator that creates and deletes the second hub from one node, racing with the operators at the other nodes.

use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use roost_cluster::{CLUSTER_KEY_NAME, HubAdminError, HubDefinition};
use roost_model::{ErrorCode, HubId, Permissions, SharedAccessPolicy, SymmetricKey};

use crate::history::{Call, History, Outcome, Value};
use crate::node::Services;
use crate::plan::SECOND_HUB;

/// The delay between two attempts.
const RETRY: Duration = Duration::from_millis(100);

/// The changes that all operators try to make.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct Goal {
    /// This hub is to be deleted.
    pub(super) delete: Option<HubId>,
    /// The second hub is to be created as soon as its name is free.
    pub(super) create: bool,
}

/// Works towards the goal until the process ends.
pub(super) async fn run(
    services: Services,
    goal: Arc<Mutex<Goal>>,
    new_hub: HubDefinition,
    history: History,
) {
    let cluster = services.hubs.cluster();
    loop {
        let goal = *goal.lock();
        let meta = cluster.meta().borrow().clone();
        match meta.hub_named(SECOND_HUB) {
            Some(hub) if goal.delete == Some(hub) => {
                let open = history.begin(services.node, Call::DeleteHub { hub });
                open.end(outcome(cluster.delete_hub(hub).await));
            }
            None if goal.create => {
                if let (None, Some(key)) = (&meta.cluster_key, cluster_key()) {
                    // If setting the key fails, the creation is refused, and the next iteration retries both.
                    let _ = cluster.set_cluster_key(key).await;
                }
                let open = history.begin(services.node, Call::CreateHub);
                open.end(outcome(cluster.create_hub(new_hub.clone()).await.map(drop)));
            }
            _ => {}
        }
        tokio::time::sleep(RETRY).await;
    }
}

fn cluster_key() -> Option<SharedAccessPolicy> {
    let key = SymmetricKey::from_bytes(vec![7; 32]).ok()?;
    Some(SharedAccessPolicy {
        name: CLUSTER_KEY_NAME.to_owned(),
        primary: key.clone(),
        secondary: key,
        permissions: Permissions::ALL,
    })
}

fn outcome(result: Result<(), HubAdminError>) -> Outcome {
    match result {
        Ok(()) => Outcome::Done(Value::Nothing),
        Err(HubAdminError::Unavailable(_)) => Outcome::Unknown,
        Err(_) => Outcome::Refused(ErrorCode::PreconditionFailed),
    }
}
