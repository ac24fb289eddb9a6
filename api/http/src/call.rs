//! A handler's view of its request: hub, caller, parameters and body.

use std::sync::Arc;
use std::time::Duration;

use actix_web::http::header::{HeaderMap, USER_AGENT};
use actix_web::web::{self, Bytes};
use actix_web::{HttpMessage, HttpRequest};
use roost_actors::client::HubClient;
use roost_cluster::Cluster;
use roost_edge::{Credential, Edge, Principal, Refusal};
use roost_model::{DeviceId, ErrorCode, Identity, ModuleId, PartitionId, Permissions};
use roost_monitor::Monitor;
use serde::de::DeserializeOwned;
use tokio_util::sync::CancellationToken;

use crate::admin::Admin;
use crate::error::{ApiError, Code};
use crate::json::UnknownFields;
use crate::params::Params;
use crate::query::Query;
use crate::state::{HttpState, Shared};
use crate::{body, certificate, headers, json, offload};

/// How often a request that waits looks whether its caller may still have what comes.
const REVALIDATION_INTERVAL: Duration = Duration::from_secs(5);

/// One request on its way through its handler.
pub(crate) struct Call {
    pub(crate) request: HttpRequest,
    pub(crate) params: Params,
    /// With the parameters that the route knows, and no others.
    pub(crate) query: Query,
    /// The authenticated caller; none where the credential is checked further in.
    pub(crate) principal: Option<Principal>,
    /// The treatment of unknown fields in the body: refusal, unless the route says otherwise.
    pub(crate) unknown_fields: UnknownFields,
    /// Pinned to the request's hub; the first hub on routes about the cluster.
    edge: Edge,
    payload: Option<web::Payload>,
    shared: web::Data<Shared>,
}

/// The caller of a long-running request, whose rights are revalidated while it runs.
#[derive(Debug, Clone)]
pub(crate) struct Caller {
    edge: Edge,
    principal: Option<Principal>,
    /// `roost monitor-events` of release 0.1 signs a new token after a plain end of a stream, and takes a 401 within it
    /// for final.
    pub(crate) wants_plain_end: bool,
}

impl Caller {
    /// The value of the log field `hub`.
    pub(crate) fn hub_label(&self) -> &str {
        self.edge.hub_label()
    }

    /// Whether the caller may still have it.
    ///
    /// Errors: as when the request came, if its policy has lost the key or the right since then.
    pub(crate) fn revalidate(&self) -> Result<(), Refusal> {
        match &self.principal {
            Some(principal) => self.edge.revalidate(principal),
            None => Ok(()),
        }
    }

    /// Waits for something that is new to the caller, for as long as its token is valid.
    ///
    /// Errors: IotHubUnauthorized when the token runs out first, or the policy has lost the key or the right.
    pub(crate) async fn within_token<T>(
        &self,
        work: impl Future<Output = T>,
    ) -> Result<T, Refusal> {
        let Some(principal) = &self.principal else {
            return Ok(work.await);
        };
        let mut work = std::pin::pin!(work);
        loop {
            // In steps, as the clock may be set meanwhile.
            let left = self.edge.token_left(principal).min(REVALIDATION_INTERVAL);
            let done = tokio::select! {
                biased;
                done = tokio::time::timeout(left, &mut work) => done,
                refusal = self.edge.deleted() => return Err(refusal),
            };
            self.edge.revalidate_token(principal)?;
            if let Ok(done) = done {
                return Ok(done);
            }
        }
    }

    /// Whether the caller may see and change twins, as `/twins` asks for it.
    pub(crate) fn has_twins(&self) -> bool {
        let principal = self.principal.as_ref();
        principal.is_some_and(|one| one.permissions.contains(Permissions::SERVICE_CONNECT))
    }
}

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
            unknown_fields: UnknownFields::Refuse,
            params,
            query,
            principal,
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

    pub(crate) fn caller(&self) -> Caller {
        Caller {
            edge: self.edge().clone(),
            principal: self.principal.clone(),
            wants_plain_end: self
                .request
                .headers()
                .get(USER_AGENT)
                .is_some_and(|agent| agent == "roost/0.1.0"),
        }
    }

    pub(crate) fn hub(&self) -> &HubClient {
        self.edge.client()
    }

    /// The node's administration, with the request's hub as its subject.
    pub(crate) fn admin(&self) -> Result<Arc<dyn Admin>, ApiError> {
        let (state, hub) = (self.state(), self.edge.unit());
        if hub.id() == state.hub.unit().id() {
            return Ok(Arc::clone(&state.admin));
        }
        let admin = state.admin.for_hub(hub.clone());
        admin.ok_or_else(|| ApiError::new(Code::CONFLICT, "this node administers one hub only"))
    }

    /// Makes the named hub the subject of an operator's request; 404 if there is none.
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

    /// Makes the hub of `edge` the subject of the request and of its log lines.
    pub(crate) fn set_edge(&mut self, edge: Edge) {
        self.request.extensions_mut().insert(edge.clone());
        self.edge = edge;
    }

    /// Runs work on the cluster's runtime, to its end even if the client goes away.
    pub(crate) async fn on_cluster<F>(
        &self,
        work: impl FnOnce(Cluster) -> F,
    ) -> Result<F::Output, ApiError>
    where
        F: Future<Output: Send + 'static> + Send + 'static,
    {
        let work = work(self.edge.unit().cluster().clone());
        let done = self.edge.runtime().spawn(work).await;
        done.map_err(|_| ApiError::new(ErrorCode::ServiceUnavailable, "the node is stopping"))
    }

    /// The hub's name as a device wrote it. Only one hub can have a node's address as an alias, so with several hubs
    /// `Host` does not count where a token has selected the hub.
    pub(crate) fn device_host(&self, credential: &Credential) -> String {
        match credential {
            Credential::Sas(_) if self.edge.has_several_hubs() => self.edge.hub().to_string(),
            _ => headers::host(&self.request),
        }
    }

    /// Authenticates a device by the request's credential. Gives the hub's name as the device wrote it, and the
    /// credential.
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

    pub(crate) fn headers(&self) -> &HeaderMap {
        self.request.headers()
    }

    /// The parameter `{id}` of the path as a device.
    pub(crate) fn device_id(&self) -> Result<DeviceId, ApiError> {
        DeviceId::parse(self.params.get("id")).map_err(|error| ApiError::invalid(error.to_string()))
    }

    /// The parameters `{id}` and `{mid}` of the path as a module of a device.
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

    /// The parameter `{p}` of the path; 404 when the hub has no such partition.
    pub(crate) fn partition(&self) -> Result<PartitionId, ApiError> {
        partition(self.params.get("p"), self.hub().partition_count())
    }

    /// Reads the whole body, once.
    pub(crate) async fn body(&mut self) -> Result<Bytes, ApiError> {
        let payload = self.take_payload()?;
        body::read(&self.request, payload, self.shared.body).await
    }

    /// Reads the body as a JSON document whose values the hub keeps, once.
    pub(crate) async fn json<T: DeserializeOwned + Send + 'static>(
        &mut self,
    ) -> Result<T, ApiError> {
        self.json_as(Ok).await
    }

    /// The same for a document that means something else, which takes its time as well.
    pub(crate) async fn json_as<T: DeserializeOwned, U: Send + 'static>(
        &mut self,
        read: impl FnOnce(T) -> Result<U, ApiError> + Send + 'static,
    ) -> Result<U, ApiError> {
        let body = self.json_body().await?;
        let (size, unknown_fields) = (body.len(), self.unknown_fields);
        let document = move || read(unknown_fields.read("the body", &json::text(&body)?)?);
        offload::run(size, document).await
    }

    /// Reads the body as a JSON document with parts that are passed on as they were written, once.
    pub(crate) async fn json_to_pass_on<T: DeserializeOwned + Send + 'static>(
        &mut self,
    ) -> Result<T, ApiError> {
        let body = self.json_body().await?;
        let (size, unknown_fields) = (body.len(), self.unknown_fields);
        let document = move || unknown_fields.read_to_pass_on("the body", &json::text(&body)?);
        offload::run(size, document).await
    }

    /// Reads the bytes of a body that is to be JSON, once.
    pub(crate) async fn json_body(&mut self) -> Result<Bytes, ApiError> {
        let payload = self.take_payload()?;
        body::read_json(&self.request, payload, self.shared.body).await
    }

    /// The bytes that follow the head, for a handler that reads them itself.
    pub(crate) fn take_payload(&mut self) -> Result<web::Payload, ApiError> {
        let again = || ApiError::internal("the body of a request was read twice");
        self.payload.take().ok_or_else(again)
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
            "{text} is not the number of a partition"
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
