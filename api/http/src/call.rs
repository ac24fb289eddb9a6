//! A handler's view of its request: hub, caller, parameters and body.

mod caller;
mod customers;

use std::cell::Cell;
use std::sync::Arc;
use std::time::Instant;

use actix_web::http::header::{AUTHORIZATION, HeaderMap};
use actix_web::web::{self, Bytes};
use actix_web::{HttpMessage, HttpRequest};
use futures::future::LocalBoxFuture;
use roost_actors::client::HubClient;
use roost_cluster::Cluster;
use roost_edge::client_exceptions::http::HttpClient;
use roost_edge::{Credential, Edge, Principal};
use roost_model::customer::OwnDevices;
use roost_model::pool::SharedPool;
use roost_model::{
    Action, Actions, DeviceId, ErrorCode, HubName, Identity, ModuleId, PartitionId, SasToken,
};
use roost_monitor::Monitor;
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;

pub(crate) use self::caller::Caller;
use crate::admin::Admin;
use crate::ambiguity::AmbiguousQuery;
use crate::bounds::Size;
use crate::error::{ApiError, Code};
use crate::json::UnknownFields;
use crate::params::Params;
use crate::query::Query;
use crate::state::{HttpState, Shared};
use crate::{body, certificate, headers, json, offload};

/// The context of one request, passed to its handler.
pub(crate) struct Call {
    pub(crate) request: HttpRequest,
    pub(crate) arrived_at: Instant,
    pub(crate) params: Params,
    /// Contains only the parameters that the route declares.
    pub(crate) query: Query,
    /// The authenticated caller; `None` on routes that check the credential later.
    pub(crate) principal: Option<Principal>,
    /// The devices that the guard has checked for a request that is limited to customers.
    pub(crate) own: OwnDevices,
    /// How to treat unknown fields in the body. They are rejected unless the route overrides this.
    pub(crate) unknown_fields: UnknownFields,
    /// The limit that the route declares for the body. Without one, the body cannot be read.
    pub(crate) size: Option<Size>,
    /// Checks the credential of a gateway or of a module's device again. It is awaited once the body has arrived.
    pub(crate) device_check: Option<LocalBoxFuture<'static, Result<(), ApiError>>>,
    /// The actions that the handler has been granted, in addition to the route's. The request ends if it loses one.
    granted: Cell<Actions>,
    /// The edge handle for the request's hub, or for the first hub on cluster routes.
    edge: Edge,
    payload: Option<web::Payload>,
    shared: web::Data<Shared>,
}

/// Marks a request whose response must contain no keys, whatever its caller may read.
#[derive(Debug, Clone, Copy)]
pub(crate) struct HideKeys;

/// The name or alias of the hub in the token of a dashboard's session.
#[derive(Debug, Clone)]
pub(crate) struct SessionHost(pub(crate) HubName);

/// Marks a request whose body a person has typed. It is refused for an ambiguous query, or an enrollment's unknown field.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TypedByHand;

/// Marks a request that a demoted site serves, for as long as it stays demoted.
#[derive(Debug, Clone, Copy)]
pub(crate) struct ServedWhileDemoted;

impl Call {
    pub(crate) fn new(
        request: HttpRequest,
        payload: web::Payload,
        params: Params,
        query: Query,
        principal: Option<Principal>,
        edge: Edge,
        shared: web::Data<Shared>,
    ) -> Self {
        Call {
            request,
            arrived_at: Instant::now(),
            unknown_fields: UnknownFields::Refuse,
            size: None,
            params,
            query,
            principal,
            own: OwnDevices::new(),
            device_check: None,
            granted: Cell::new(Actions::NONE),
            edge,
            payload: Some(payload),
            shared,
        }
    }

    pub(crate) fn state(&self) -> &HttpState {
        &self.shared.state
    }

    pub(crate) fn monitor(&self) -> &Monitor {
        &self.shared.monitor
    }

    pub(crate) fn edge(&self) -> &Edge {
        &self.edge
    }

    /// Returns the caller of a long-running request, which must keep the actions that were granted so far.
    pub(crate) fn caller(&self) -> Caller {
        let mut principal = self.principal.clone();
        if let Some(principal) = &mut principal {
            principal.rely_on(self.granted.get());
        }
        let is_served_while_demoted = self.request.extensions().contains::<ServedWhileDemoted>();
        Caller {
            edge: self.edge().clone(),
            principal,
            own: self.own.clone(),
            is_served_while_demoted,
        }
    }

    /// Recognizes a back end that an exception applies to.
    pub(crate) fn back_end(&self) -> HttpClient {
        headers::back_end(self.headers())
    }

    /// Returns whether the caller is a policy or user that may perform `action`.
    pub(crate) fn allows(&self, action: Action) -> bool {
        let is_hidden =
            action == Action::ReadKeys && self.request.extensions().contains::<HideKeys>();
        let is_allowed = !is_hidden
            && self
                .principal
                .as_ref()
                .is_some_and(|principal| principal.allows(action));
        if is_allowed {
            self.grant(action);
        }
        is_allowed || self.may_read_own(action)
    }

    fn grant(&self, action: Action) {
        self.granted.set(self.granted.get().union(action.into()));
    }

    /// Checks the caller again, and leaves it only the permissions that its credential still has. The client decides
    /// how long its body takes, so this must follow every read of one.
    pub(crate) async fn reauthorize(&mut self) -> Result<(), ApiError> {
        if let Some(principal) = &mut self.principal {
            principal.rely_on(self.granted.get());
            self.edge.reauthorize(principal)?;
        }
        if !self.own.is_empty() {
            Box::pin(self.caller().check_own_devices()).await?;
        }
        match self.device_check.take() {
            Some(check) => check.await,
            None => Ok(()),
        }
    }

    /// Checks that the caller may perform `action`, in addition to the action that the route requires.
    ///
    /// Errors: IotHubUnauthorizedAccess, naming a role that grants the action.
    pub(crate) fn require(&self, action: Action) -> Result<(), ApiError> {
        let Some(principal) = &self.principal else {
            let text = format!("this needs {}", action.requirement());
            return Err(ApiError::new(ErrorCode::IotHubUnauthorizedAccess, text));
        };
        if !self.may_read_own(action) {
            principal.check(action)?;
        }
        self.grant(action);
        Ok(())
    }

    /// Returns whether an authenticated caller's token is for the whole hub. Only a policy's token can be limited to a
    /// part of it. The token is not verified again, because it may have expired since the request arrived.
    pub(crate) fn covers_hub(&self) -> bool {
        let is_policy = self.user().is_none();
        let token = self.headers().get(AUTHORIZATION).filter(|_| is_policy);
        token.is_none_or(|token| {
            let token = SasToken::parse(token.to_str().unwrap_or_default());
            token.is_ok_and(|token| token.path().is_empty())
        })
    }

    /// Checks that the caller may read the telemetry of all devices that the request covers. `what` names the request in the error.
    pub(crate) fn require_all_events(&self, what: &str) -> Result<(), ApiError> {
        if !self.covers_hub() {
            let text = format!(
                "{what} reads the events of all devices, so it needs a token for the whole hub"
            );
            return Err(ApiError::new(ErrorCode::IotHubUnauthorizedAccess, text));
        }
        self.require(Action::ReadEvents)
    }

    /// Makes a long-running request end if its caller loses permission for one of `actions`. Call this before
    /// [`Call::caller`].
    pub(crate) fn rely_on(&mut self, actions: Actions) {
        if let Some(principal) = &mut self.principal {
            principal.rely_on(actions);
        }
    }

    pub(crate) fn hub(&self) -> &HubClient {
        self.edge.client()
    }

    /// Returns the admin interface, scoped to the request's hub.
    pub(crate) fn admin(&self) -> Arc<dyn Admin> {
        self.state().admin.for_hub(self.edge.cluster_hub().clone())
    }

    /// Selects the named hub as the target of an operator's request. Fails with 404 if there is no such hub.
    pub(crate) fn select_hub(&mut self, name: &str) -> Result<(), ApiError> {
        self.edge = self
            .edge
            .named(name)
            .map_err(|refusal| match refusal.code() {
                ErrorCode::IotHubNotFound => ApiError::new(Code::NOT_FOUND, refusal.to_string()),
                _ => refusal.into(),
            })?;
        Ok(())
    }

    /// Selects the hub of `edge` as the request's target, and attributes the request's log lines to that hub.
    pub(crate) fn set_edge(&mut self, edge: Edge) {
        self.request.extensions_mut().insert(edge.clone());
        self.edge = edge;
    }

    /// Runs `work` to completion on the cluster's runtime, even if the client disconnects.
    pub(crate) async fn on_cluster<F>(
        &self,
        work: impl FnOnce(Cluster) -> F,
    ) -> Result<F::Output, ApiError>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        let work = work(self.edge.cluster_hub().cluster().clone());
        let output = self.edge.runtime().spawn(work).await;
        output.map_err(|_| ApiError::new(ErrorCode::ServiceUnavailable, "the node is stopping"))
    }

    /// Returns the hub name that the device used. With several hubs, a token overrides `Host`, because only one hub can
    /// have a node's address as an alias.
    pub(crate) fn device_host(&self, credential: &Credential) -> String {
        match credential {
            Credential::Sas(_) if self.edge.has_several_hubs() => self.edge.hub().to_string(),
            _ => headers::host(&self.request),
        }
    }

    /// Authenticates a device. Returns the hub name that it used and its credential.
    pub(crate) async fn admit(
        &self,
        identity: &Identity,
    ) -> Result<(String, Credential), ApiError> {
        let credential = certificate::credential(&self.request)?;
        let host = self.device_host(&credential);
        let admitted = self.edge.admit(identity.clone(), &host, credential.clone());
        admitted.await.inspect_err(|refusal| {
            certificate::record_refusal(&self.request, &self.edge, identity, refusal);
        })?;
        Ok((host, credential))
    }

    pub(crate) fn shutdown(&self) -> &CancellationToken {
        &self.shared.shutdown
    }

    pub(crate) fn buffered_imports(&self) -> &SharedPool {
        &self.shared.buffered_imports
    }

    pub(crate) fn headers(&self) -> &HeaderMap {
        self.request.headers()
    }

    /// Parses the path parameter `{id}`.
    pub(crate) fn device_id(&self) -> Result<DeviceId, ApiError> {
        DeviceId::parse(self.params.get("id")).map_err(|error| ApiError::invalid(error.to_string()))
    }

    /// Parses the path parameters `{id}` and `{mid}`.
    pub(crate) fn module_id(&self) -> Result<(DeviceId, ModuleId), ApiError> {
        let module = ModuleId::parse(self.params.get("mid"))
            .map_err(|error| ApiError::invalid(error.to_string()))?;
        Ok((self.device_id()?, module))
    }

    pub(crate) fn device(&self) -> Result<Identity, ApiError> {
        self.device_id().map(Identity::device)
    }

    pub(crate) fn module(&self) -> Result<Identity, ApiError> {
        self.module_id()
            .map(|(device, module)| Identity::module(device, module))
    }

    /// Parses the path parameter `{p}`; 404 if the hub has no such partition.
    pub(crate) fn partition(&self) -> Result<PartitionId, ApiError> {
        partition(self.params.get("p"), self.hub().partition_count())
    }

    /// Reads the whole body. A body can be read only once, by any of these methods.
    pub(crate) async fn body(&mut self) -> Result<Bytes, ApiError> {
        self.body_up_to(usize::MAX).await
    }

    /// Like [`Call::body`], with a limit that may be below the listener's.
    pub(crate) async fn body_up_to(&mut self, max_bytes: usize) -> Result<Bytes, ApiError> {
        let payload = self.take_declared(Size::Buffered)?;
        let mut limits = self.shared.body;
        limits.size = limits.size.min(max_bytes);
        let body = body::read(&self.request, payload, limits).await?;
        self.reauthorize().await?;
        Ok(body)
    }

    /// Parses the body as a JSON document whose values the hub will store.
    pub(crate) async fn json<T: DeserializeOwned + Send + 'static>(
        &mut self,
    ) -> Result<T, ApiError> {
        self.json_as(Ok).await
    }

    /// Parses the JSON body and converts it with `read`. For a large body, both steps run on another thread.
    pub(crate) async fn json_as<T: DeserializeOwned, U: Send + 'static>(
        &mut self,
        read: impl FnOnce(T) -> Result<U, ApiError> + Send + 'static,
    ) -> Result<U, ApiError> {
        let body = self.json_body().await?;
        let size = body.len();
        let unknown_fields = self.unknown_fields;
        let document = move || read(unknown_fields.read_body(&body)?);
        offload::run(size, document).await
    }

    /// Parses a JSON body that has parts to be forwarded verbatim.
    pub(crate) async fn json_verbatim<T: DeserializeOwned + Send + 'static>(
        &mut self,
    ) -> Result<T, ApiError> {
        let body = self.json_body().await?;
        let size = body.len();
        let unknown_fields = self.unknown_fields;
        let document = move || unknown_fields.read_verbatim("the body", &json::text(&body)?);
        offload::run(size, document).await
    }

    /// Returns the caller, if it is a user of an identity provider.
    pub(crate) fn user(&self) -> Option<&roost_model::User> {
        self.principal.as_ref()?.user()
    }

    /// Reads a JSON body without parsing it.
    pub(crate) async fn json_body(&mut self) -> Result<Bytes, ApiError> {
        let payload = self.take_declared(Size::Buffered)?;
        let body = body::read_json(&self.request, payload, self.shared.body).await?;
        if self.request.extensions().contains::<TypedByHand>() {
            let body = body.clone();
            offload::run(body.len(), move || {
                AmbiguousQuery::check_body(&serde_json::from_slice(&body).unwrap_or_default())
                    .map_err(|error| ApiError::invalid(error.to_string()))
            })
            .await?;
        }
        self.reauthorize().await?;
        Ok(body)
    }

    /// Like [`Call::json_body`], but also accepts a body that is declared as `text/plain`.
    pub(crate) async fn json_or_text_body(&mut self) -> Result<Bytes, ApiError> {
        if self
            .request
            .content_type()
            .eq_ignore_ascii_case("text/plain")
        {
            body::refuse_empty(self.body().await?)
        } else {
            self.json_body().await
        }
    }

    /// Takes the body stream, for a handler that reads it itself.
    pub(crate) fn take_payload(&mut self) -> Result<web::Payload, ApiError> {
        self.take_declared(Size::Streamed)
    }

    fn take_declared(&mut self, size: Size) -> Result<web::Payload, ApiError> {
        if self.size != Some(size) {
            return Err(ApiError::internal(format!(
                "the route does not declare its body as {size:?}"
            )));
        }
        let already_read = || ApiError::internal("the body of a request was read twice");
        self.payload.take().ok_or_else(already_read)
    }
}

fn partition(text: &str, count: u16) -> Result<PartitionId, ApiError> {
    match text.parse::<u16>() {
        Ok(number) if number < count => Ok(PartitionId(number)),
        Ok(number) => {
            let text = format!("there is no partition {number}, the hub has {count}");
            Err(ApiError::new(Code::NOT_FOUND, text))
        }
        Err(_) => Err(ApiError::invalid(format!(
            "{text} is not a valid partition number"
        ))),
    }
}

#[cfg(test)]
mod tests {
    use roost_model::PartitionId;

    use super::partition;

    #[test]
    fn partitions_are_counted_from_zero() {
        assert_eq!(partition("3", 4).unwrap(), PartitionId(3));
        assert_eq!(partition("4", 4).unwrap_err().code().number, 404_000);
        for bad in ["", "x", "-1", "65536"] {
            assert_eq!(
                partition(bad, 4).unwrap_err().code().number,
                400_004,
                "{bad}"
            );
        }
    }
}
