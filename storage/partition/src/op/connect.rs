//! Attaches a connection, and adds it to the identity's history.

use roost_model::history::{Connection, ConnectionEnd, CredentialKind, KEPT_CONNECTIONS};
use roost_model::kv::Keyspace;
use roost_model::plain::{CLIENT_MODULE_OWNER, is_plain};
use roost_model::{Authentication, Generation, Identity, IdentityRecord, Status, identity_key};

use super::attach::{Attach, Attached};
use super::create_identity::{CreateIdentity, NewIdentity, RegistryLimits};
use crate::context::{Context, Stop};
use crate::history;
use crate::rejection::Rejection;
use crate::table::entry;

/// Attaches a connection and records it in the history. Fails as [`Attach`] does.
///
/// A plain MQTT session of a module is a *client* of its device: the credential was checked against the device, the
/// module is created here and deleted when the session ends, and the connection joins the device's history. Creating
/// the module can fail as [`CreateIdentity`] does.
#[derive(Debug, Clone, PartialEq, bincode::Encode, bincode::Decode)]
pub struct Connect {
    pub attach: Attach,
    /// The client's address.
    pub peer: String,
    /// Applied when creating a client's module.
    pub limits: RegistryLimits,
}

impl Connect {
    /// Attaches the connection, and returns the result with the attached identity's generation.
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(Attached, Generation), Stop> {
        let Self {
            attach,
            peer,
            limits,
        } = self;
        let client = attach
            .identity
            .module
            .clone()
            .filter(|_| is_plain(attach.protocol));
        let owner = match client {
            Some(_) => context.existing(&Identity::device(attach.identity.device.clone()))?,
            None => context.existing(&attach.identity)?,
        };
        attach.check(&owner, context)?;
        let record = match client {
            Some(_) => client_module(&attach.identity, limits, context)?,
            None => owner.clone(),
        };
        let session_of = |identity| {
            let sessions = context.sessions.read();
            sessions
                .get(&identity_key(identity))
                .map(|state| (state.epoch, state.model_id.clone()))
        };
        let (attached_epoch, model_before) = session_of(&owner.identity).unzip();
        let key = entry::key_of_identity(Keyspace::History, &owner.identity);
        let mut connections: Vec<Connection> = context.entry(&key)?.unwrap_or_default();
        history::fill_in_ends(&mut connections, &owner, attached_epoch);

        let node = attach.node;
        let protocol = attach.protocol;
        let model = attach.model_id.clone();
        let credential = CredentialKind::of(attach.auth, &attach.grant);
        let attached = attach.begin_session(&record, context)?;
        let replaced = attached.replaced.as_ref().map(|session| session.epoch);
        if let Some(connection) = connections
            .iter_mut()
            .find(|item| Some(item.epoch) == replaced)
        {
            connection.end = Some((context.at, ConnectionEnd::Replaced(peer.clone(), node)));
        }
        connections.drain(..connections.len().saturating_sub(KEPT_CONNECTIONS - 1));
        let epoch = attached.epoch;
        let from = context.at;
        connections.push(Connection {
            epoch,
            from,
            node,
            peer,
            protocol,
            credential,
            client,
            end: None,
        });
        context.put_entry(&key, &connections);
        let model_before = model_before.unwrap_or(owner.model_id);
        context.announce_model_change(&record, model_before.as_deref(), model.as_deref())?;
        Ok((attached, record.generation))
    }
}

fn client_module(
    identity: &Identity,
    limits: RegistryLimits,
    context: &mut Context<'_>,
) -> Result<IdentityRecord, Stop> {
    match context.identity(identity)? {
        Some(module) if module.managed_by.as_deref() == Some(CLIENT_MODULE_OWNER) => {
            return Ok(module);
        }
        Some(_) => return Err(Rejection::ModuleAlreadyExists.into()),
        None => {}
    }
    let draft = NewIdentity {
        identity: identity.clone(),
        status: Status::Enabled,
        status_reason: None,
        authentication: Authentication::None,
        edge: None,
        device_scope: None,
        parent_scopes: Vec::new(),
        managed_by: Some(CLIENT_MODULE_OWNER.to_owned()),
    };
    CreateIdentity { draft, limits }.apply(context)
}
