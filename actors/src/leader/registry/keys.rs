//! Regenerates the keys of identities.

use roost_model::{Authentication, ErrorCode};
use roost_partition::RegenerateKeys;

use super::{close_revoked, with_code};
use crate::leader::device_stream::revalidate_streams;
use crate::leader::gateway::{gateways_among, revoke_descendants};
use crate::leader::revocation::revoke_module_sessions;
use crate::leader::{Leadership, ServeAtLeader};
use crate::node::random::symmetric_keys;
use crate::wire::error::{ItemFailure, Refused};
use crate::wire::registry::ReplaceKeys;
use crate::wire::request::Answer;

/// Sessions that rely on a replaced key are closed before the response is sent.
impl ServeAtLeader for ReplaceKeys {
    async fn serve(self, leadership: &Leadership) -> Answer<Self> {
        let Self { identities, which } = self;
        if identities.is_empty() {
            return Ok(Vec::new());
        }
        let gateways = gateways_among(leadership, &identities)?;
        let mut operations = Vec::with_capacity(identities.len());
        for identity in identities {
            let fresh = symmetric_keys()?;
            let operation = RegenerateKeys {
                identity,
                which,
                fresh,
            };
            operations.push(operation);
        }
        let outcomes = leadership.propose_many(operations).await?;
        let mut ended = Vec::new();
        let mut changed = Vec::new();
        let mut responses = Vec::with_capacity(outcomes.len());
        for outcome in outcomes {
            responses.push(match outcome {
                Ok(updated) => {
                    ended.extend(with_code(updated.ended, ErrorCode::IotHubUnauthorized));
                    let Authentication::Sas(keys) = updated.record.authentication.clone() else {
                        return Err(Refused::Unknown);
                    };
                    changed.push(updated.record);
                    Ok(keys)
                }
                Err(rejection) => Err(ItemFailure::from(rejection)),
            });
        }
        close_revoked(leadership, ended).await;
        let devices = changed.iter().map(|record| record.identity.device.clone());
        revalidate_streams(leadership, devices.collect()).await;
        revoke_module_sessions(leadership, &changed).await?;
        revoke_descendants(leadership, gateways).await?;
        Ok(responses)
    }
}
