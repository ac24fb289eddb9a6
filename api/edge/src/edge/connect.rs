//! Opens sessions: for a credential, for a plain MQTT login, and for a gateway's child.

use std::sync::Arc;

use roost_actors::{AttachOptions, Claim, Credential, HubError};
use roost_model::feed::{Category, Operation};
use roost_model::limits::MAX_MODEL_ID_CHARS;
use roost_model::network::peer_address;
use roost_model::{DeviceId, ErrorCode, Identity, history, plain};
use tokio_util::task::AbortOnDropHandle;

use super::{ClientKind, Edge};
use crate::refusal::Refusal;
use crate::request::{Authenticated, ConnectRequest, PlainOptions, Protocol, Secret};
use crate::session::{Session, check_plain_size};

/// A connection that is waiting for its session to open.
struct PendingSession {
    options: AttachOptions,
    claim: Claim,
    protocol: Protocol,
    host: String,
    peer: String,
    is_multiplexed: bool,
}

impl Edge {
    /// Verifies the credential at the device's leader and attaches the device, cluster-wide; the
    /// newest session of an identity wins.
    ///
    /// # Errors
    /// 401001 for an unknown hub, 401003 for an invalid credential, 404001 or 404010 for an unknown identity, 403012
    /// for a disabled one, 429001 above a limit, 503001 if the leader is missing or busy, or if the token expires
    /// meanwhile.
    pub async fn connect(&self, request: ConnectRequest) -> Result<Session, Refusal> {
        let protocol = request.protocol;
        let edge = self
            .for_device(&request.host, protocol)
            .inspect_err(|refusal| self.note_unknown_host(&request, refusal))?;
        edge.count_refusal(protocol, edge.check_primary())?;
        let checked = edge.check_connect(&request);
        edge.count_refusal(
            protocol,
            checked.inspect_err(|refusal| edge.note_claim(&request.identity, refusal)),
        )?;
        let arrived_at = edge.now();
        let token = match &request.credential {
            Credential::Sas(token) => Some(token.clone()),
            _ => None,
        };
        let pending = PendingSession {
            options: AttachOptions {
                identity: request.identity,
                credential: request.credential,
                protocol: protocol.code(),
                clean: request.clean_session,
                model_id: request.model_id,
                will: request.will,
            },
            claim: Claim::Credential {
                auth_chain: request.auth_chain,
            },
            protocol,
            host: request.host,
            peer: request.peer,
            is_multiplexed: request.is_multiplexed,
        };
        let opened = edge.open_session(pending).await;
        opened.map_err(|refusal| match token {
            // Some SDKs stop reconnecting when their credential is refused.
            Some(token)
                if refusal.code() == ErrorCode::IotHubUnauthorized
                    && edge.has_expired_since(&token, arrived_at) =>
            {
                Refusal::expired_while_waiting()
            }
            _ => refusal,
        })
    }

    /// Checks that the hub has room for an authenticated device, and that its leader has a quorum.
    ///
    /// # Errors
    /// 429001 at a limit on connections, 503001 if the leader is missing or busy.
    pub async fn check_connectable(&self, identity: Identity) -> Result<(), Refusal> {
        let scope = Arc::clone(&self.scope);
        let checking = self.run_cancellable(async move {
            scope.devices.expect_connect(&identity)?;
            scope.client.identity(&identity).await
        });
        match checking.await {
            Err(refusal) if refusal.cause().is_transient() => Err(refusal),
            // The identity may be one that its first connect creates.
            _ => Ok(()),
        }
    }

    /// Checks the secret of a plain MQTT device of this handle's hub.
    ///
    /// # Errors
    /// 401003 for both an unknown device and a wrong secret. With a valid secret, 403012 if the device is disabled and
    /// 401002 if it has no profile. 503001 if the hub is busy.
    pub async fn authenticate(
        &self,
        device: DeviceId,
        secret: Secret,
    ) -> Result<Authenticated, Refusal> {
        let (password, credential) = match secret {
            Secret::Password(password) => (Some(password), Credential::None),
            Secret::Certificate(chain) => (None, Credential::Certificate(chain)),
        };
        let devices = self.scope.devices.clone();
        let identity = Identity::device(device.clone());
        let checked = self.run_cancellable(async move {
            let (profile, claim) = devices
                .authenticate(&device, password, credential.clone())
                .await?;
            Ok(Authenticated {
                device,
                profile,
                claim,
                credential,
            })
        });
        let checked = checked.await.inspect_err(|refusal| {
            let operation = connect_operation(&identity, plain::PROTOCOL, "");
            self.record_connection(operation.failed(refusal.code(), &refusal.to_string()));
        });
        self.count_refusal(Protocol::Mqtt, checked)
    }

    /// Attaches a plain MQTT device.
    ///
    /// # Errors
    /// As [`Edge::connect`]. With a client id, also 413003 at `mqtt.max_connections_per_device`, and 409301 if a
    /// registered module has that id.
    pub async fn connect_plain(
        &self,
        login: Authenticated,
        options: PlainOptions,
    ) -> Result<Session, Refusal> {
        if let Some(will) = &options.will {
            check_plain_size(will, self.client().mqtt_limits().max_message_bytes)?;
        }
        let (protocol, code) = if options.websocket {
            (Protocol::MqttWebSocket, plain::WEBSOCKET_PROTOCOL)
        } else {
            (Protocol::Mqtt, plain::PROTOCOL)
        };
        let pending = PendingSession {
            options: AttachOptions {
                identity: Identity {
                    device: login.device,
                    module: options.client_id,
                },
                credential: login.credential,
                protocol: code,
                clean: options.clean_start,
                model_id: None,
                will: options.will,
            },
            claim: login.claim,
            protocol,
            host: self.hub_label().to_owned(),
            peer: options.peer,
            is_multiplexed: false,
        };
        self.open_session(pending).await
    }

    /// Attaches a direct child of a plain MQTT gateway, for as long as the gateway's session lasts.
    ///
    /// # Errors
    /// 404001 for an unknown child that may not be created, 401003 for a device with another parent, 403002 at
    /// `mqtt.max_children`; as [`Edge::connect`].
    pub async fn connect_child(
        &self,
        gateway: &Session,
        child: DeviceId,
        create: bool,
    ) -> Result<Session, Refusal> {
        let parent = &gateway.identity().device;
        let pending = || PendingSession {
            options: AttachOptions {
                identity: Identity::device(child.clone()),
                credential: Credential::None,
                protocol: plain::PROTOCOL,
                clean: true,
                model_id: None,
                will: None,
            },
            claim: Claim::Child {
                gateway: parent.clone(),
                session: gateway.epoch(),
            },
            protocol: Protocol::Mqtt,
            host: self.hub_label().to_owned(),
            peer: String::new(),
            is_multiplexed: false,
        };
        if create {
            let client = self.client().clone();
            let parent = parent.clone();
            let child = child.clone();
            let created = self.run_cancellable(async move {
                match client.identity(&Identity::device(child.clone())).await {
                    Err(error) if error.code() == ErrorCode::DeviceNotFound => {
                        client.create_child(&parent, &child).await
                    }
                    found => found.map(drop),
                }
            });
            created.await?;
        }
        self.open_session(pending()).await
    }

    async fn open_session(&self, pending: PendingSession) -> Result<Session, Refusal> {
        let options = &pending.options;
        let protocol = pending.protocol;
        let operation = connect_operation(&options.identity, options.protocol, &pending.peer);
        let opened = self.attach(pending).await;
        // If the role has changed meanwhile, the hub may have closed its sessions before this one was among them.
        let opened = self.check_primary().and(opened);
        self.record_connection(match &opened {
            Ok(_) => operation,
            Err(refusal) => operation.failed(refusal.code(), &refusal.to_string()),
        });
        self.count_refusal(protocol, opened)
    }

    async fn attach(&self, pending: PendingSession) -> Result<Session, Refusal> {
        let PendingSession {
            options,
            claim,
            protocol,
            host,
            peer,
            is_multiplexed,
        } = pending;
        let scope = Arc::clone(&self.scope);
        let identity = &options.identity;
        let permit = match scope.devices.free_turn(identity) {
            Some(permit) => permit,
            None => {
                let devices = scope.devices.clone();
                let identity = identity.clone();
                let has_password = matches!(
                    claim,
                    Claim::Login {
                        password: Some(_),
                        ..
                    }
                );
                self.run_cancellable(async move {
                    if has_password {
                        devices.wait_for_login_turn(&identity).await
                    } else if is_multiplexed {
                        devices.wait_for_multiplexed_turn(&identity).await
                    } else {
                        devices.wait_for_turn(&identity).await
                    }
                })
                .await?
            }
        };
        // Spawned so that it runs to completion. If the caller cancels, the session is dropped, which detaches it.
        let attached = self.scope.runtime.spawn(async move {
            let is_plain = plain::is_plain(options.protocol);
            let slot = scope.devices.connect(permit, options, &peer, claim).await?;
            Ok(Session::new(slot, scope, protocol, &host, is_plain))
        });
        attached.await.map_err(|_| Refusal::stopping())?
    }

    /// Runs `work` on the hub's runtime, and aborts it if this future is dropped.
    pub(super) async fn run_cancellable<T: Send + 'static>(
        &self,
        work: impl Future<Output = Result<T, HubError>> + Send + 'static,
    ) -> Result<T, Refusal> {
        let task = AbortOnDropHandle::new(self.scope.runtime.spawn(work));
        Ok(task.await.map_err(|_| Refusal::stopping())??)
    }

    /// Records a refusal for an unknown host name in the diagnostics of the intended hub. That is the cluster's only
    /// hub, or the hub named in the device's token.
    fn note_unknown_host(&self, request: &ConnectRequest, refusal: &Refusal) {
        let intended = match &request.credential {
            _ if self.is_pinned || !self.has_several_hubs() => Some(self.clone()),
            Credential::Sas(token) => self.for_request("", Some(token)).ok(),
            _ => None,
        };
        if let Some(edge) = intended {
            edge.note_claim(&request.identity, refusal);
        }
    }

    /// Runs the checks that do not need the registry.
    fn check_connect(&self, request: &ConnectRequest) -> Result<(), Refusal> {
        self.check_address(ClientKind::Device, peer_address(&request.peer))?;
        self.check_token_host(&request.host, &request.credential)?;
        if let Some(will) = &request.will {
            self.check_size(will.size(), self.limits().max_message_bytes)?;
        }
        let model_id = request.model_id.as_deref().unwrap_or_default();
        if model_id.chars().count() > MAX_MODEL_ID_CHARS {
            let reason = format!(
                "the model id is too long: it may have at most {MAX_MODEL_ID_CHARS} characters"
            );
            return Err(Refusal::new(ErrorCode::ArgumentInvalid, reason));
        }
        Ok(())
    }
}

fn connect_operation(identity: &Identity, protocol: u8, peer: &str) -> Operation {
    let operation = Operation::new(Category::Connections, "deviceConnect");
    operation
        .of(identity)
        .via(history::protocol_name(protocol), peer)
}
