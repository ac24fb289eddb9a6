//! Calls the other site of a hub.

use std::sync::atomic::Ordering;
use std::time::Duration;

use bytes::Bytes;
use futures::StreamExt;
use futures::future::join_all;
use futures::stream::FuturesUnordered;
use roost_model::document::{PeerSite, SiteRecord};
use roost_model::routing::Secret;
use roost_model::{SymmetricKey, codec, sas};
use tokio::time::{Instant, timeout};

use crate::node::Context;
use crate::node::sink::{SiteBody, SiteCall, SiteFailure};
use crate::wire::site::{
    SiteFindings, SiteOperation, SiteReport, SiteRequest, SiteResponse, SiteSummary, VERSION,
};

/// How long a node of the other site may take to begin its response.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(5);
/// The same for [`SiteOperation::RunChecks`], which waits for replay and makes calls of its own.
const CHECK_TIMEOUT: Duration = Duration::from_secs(20);
/// How long one chunk may take. The largest has about 15 MiB.
const CHUNK_TIMEOUT: Duration = Duration::from_secs(60);
/// Long enough for any difference between the clocks of two working sites.
const TOKEN_LIFETIME: Duration = Duration::from_secs(3600);

/// Why a call to the other site failed.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum PeerError {
    /// The call changed nothing.
    #[error("{0}")]
    Refused(String),
    /// The call may or may not have taken effect.
    #[error("{0}")]
    Unanswered(String),
}

/// The other site, as one record of this site describes it.
#[derive(Debug, Clone, Copy)]
pub struct Peer<'a> {
    context: &'a Context,
    site: &'a SiteRecord,
    peer: &'a PeerSite,
    needs_new_connection: bool,
}

impl<'a> Peer<'a> {
    /// Fails if the hub has no other site, or this cluster may not dial it.
    pub fn of(context: &'a Context, site: &'a SiteRecord) -> Result<Self, PeerError> {
        let refused = |reason: String| Err(PeerError::Refused(reason));
        match &site.peer {
            None => refused("the hub has no other site".to_owned()),
            Some(peer) if !peer.is_trusted => refused(format!(
                "the primary's cluster may not connect to the standby yet: its operator allows that with \
                 `roost standby set {}`",
                context.hub.label()
            )),
            Some(peer) => Ok(Self {
                context,
                site,
                peer,
                needs_new_connection: false,
            }),
        }
    }

    /// Makes each call open a connection of its own, as it would after a restart.
    pub fn with_new_connections(mut self) -> Self {
        self.needs_new_connection = true;
        self
    }

    /// Connects to every address anew, and returns the refusals. A node that is down does not count.
    pub async fn refusals(self) -> Vec<String> {
        let peer = self.with_new_connections();
        let mut calls = Vec::new();
        for address in &self.peer.addresses {
            calls.push(peer.call_address(address, SiteOperation::Exchange));
        }
        let results = join_all(calls).await.into_iter();
        let refusals = results.filter_map(|result| match result {
            Err(PeerError::Refused(reason)) => Some(reason),
            _ => None,
        });
        refusals.collect()
    }

    /// Has the first node that answers run the other site's checks.
    pub async fn check(self) -> Result<SiteFindings, PeerError> {
        let peer = self.with_new_connections();
        let deadline = Instant::now() + CHECK_TIMEOUT;
        let mut failure = PeerError::unexpected();
        for address in &self.peer.addresses {
            failure = match Box::pin(peer.call_address(address, SiteOperation::RunChecks)).await {
                Ok((SiteResponse::Findings(findings), _)) => return Ok(findings),
                Ok(_) => PeerError::unexpected(),
                Err(error) => error,
            };
            if Instant::now() >= deadline {
                break;
            }
        }
        Err(failure)
    }

    /// Tells the other site about this one, and returns its summary.
    pub async fn exchange(self) -> Result<SiteSummary, PeerError> {
        match self.call_all(SiteOperation::Exchange).await? {
            SiteResponse::Summary(summary) => Ok(summary),
            _ => Err(PeerError::unexpected()),
        }
    }

    /// Calls all addresses at once, and returns the first response. The operation must be idempotent.
    pub async fn call_all(self, operation: SiteOperation) -> Result<SiteResponse, PeerError> {
        let mut calls = FuturesUnordered::new();
        for address in &self.peer.addresses {
            calls.push(self.call_address(address, operation.clone()));
        }
        let mut failures = Vec::new();
        let mut refusal = None;
        while let Some(result) = calls.next().await {
            match result {
                Ok((response, _)) => return Ok(response),
                Err(PeerError::Unanswered(reason)) => failures.push(reason),
                // One address may belong to another cluster by mistake, so wait for the others.
                Err(refused) => refusal = Some(refused),
            }
        }
        if matches!(operation, SiteOperation::HandOver) && !failures.is_empty() {
            // The call may have taken effect at an address that did not answer.
            failures.extend(refusal.take().map(|refusal| refusal.to_string()));
        }
        failures.sort();
        Err(refusal.unwrap_or_else(|| PeerError::Unanswered(failures.join("; "))))
    }

    /// Calls the address that answered last. After a failure, the next call goes to the next address.
    pub(crate) async fn call(
        self,
        operation: SiteOperation,
    ) -> Result<(SiteResponse, SiteBody), PeerError> {
        let cursor = &self.context.peer_cursor;
        let tried = cursor.load(Ordering::Relaxed);
        let addresses = &self.peer.addresses;
        let Some(address) = addresses.get(tried % addresses.len().max(1)) else {
            return Err(PeerError::Refused("the other site has no address".into()));
        };
        let result = self.call_address(address, operation).await;
        if result.is_err() {
            // Of several partitions that fail at the same address, only one advances the cursor.
            let next = tried.wrapping_add(1);
            let _ = cursor.compare_exchange(tried, next, Ordering::Relaxed, Ordering::Relaxed);
        }
        result
    }

    /// Returns whether a reachable node of the other site refuses a token that is signed with `key`.
    pub async fn rejects_key(self, key: &SymmetricKey) -> bool {
        let request = self.encode(SiteOperation::Exchange);
        let mut calls = Vec::new();
        for address in &self.peer.addresses {
            let call = self.send_signed(address, request.clone(), key);
            calls.push(timeout(RESPONSE_TIMEOUT, call));
        }
        let mut results = join_all(calls).await.into_iter();
        results.any(|result| matches!(result, Ok(Err(failure)) if failure.is_unauthorized))
    }

    fn encode(self, operation: SiteOperation) -> Bytes {
        let request = SiteRequest {
            from: self.context.site_summary(self.site),
            to: self.peer.cluster,
            operation,
        };
        codec::encode(VERSION, &request).into()
    }

    async fn call_address(
        self,
        address: &str,
        operation: SiteOperation,
    ) -> Result<(SiteResponse, SiteBody), PeerError> {
        let limit = match operation {
            SiteOperation::RunChecks => CHECK_TIMEOUT,
            _ => RESPONSE_TIMEOUT,
        };
        let request = self.encode(operation);
        let unanswered = |reason: String| PeerError::Unanswered(format!("{address}: {reason}"));
        let mut body = match timeout(limit, self.send(address, request)).await {
            Ok(Ok(body)) => body,
            Ok(Err(failure)) if failure.is_refusal => {
                return Err(PeerError::Refused(format!("{address}: {}", failure.reason)));
            }
            Ok(Err(failure)) => return Err(unanswered(failure.reason)),
            Err(_) => return Err(unanswered(format!("no response within {limit:?}"))),
        };
        let first = next_chunk(&mut body).await.map_err(unanswered)?;
        let (_, response) = codec::decode(VERSION, &first.unwrap_or_default())
            .map_err(|error| unanswered(format!("cannot read the response: {error}")))?;
        if !matches!(response, SiteResponse::Record { .. } | SiteResponse::File) {
            // Reading the end of the body frees the connection for the next call.
            let _ = timeout(RESPONSE_TIMEOUT, body.next()).await;
        }
        match response {
            SiteResponse::Refused(reason) => Err(PeerError::Refused(reason)),
            response => Ok((response, body)),
        }
    }

    /// Tries both keys of the policy: a standby learns of a replaced key only through a call with the other one.
    async fn send(self, address: &str, body: Bytes) -> Result<SiteBody, SiteFailure> {
        let settings = self.context.settings();
        let policies = settings.as_ref().map(|settings| &settings.policies);
        let Some(policy) = policies.and_then(|policies| policies.get(SiteRecord::POLICY)) else {
            return Err(format!("the hub has no policy {}", SiteRecord::POLICY).into());
        };
        let first = self.send_signed(address, body.clone(), &policy.primary);
        match first.await {
            Err(failure) if failure.is_unauthorized => {
                self.send_signed(address, body, &policy.secondary).await
            }
            result => result,
        }
    }

    async fn send_signed(
        self,
        address: &str,
        body: Bytes,
        key: &SymmetricKey,
    ) -> Result<SiteBody, SiteFailure> {
        let context = self.context;
        let (Some(connector), Some(settings)) = (&context.node.connector, context.settings())
        else {
            return Err("this node cannot call other sites".to_owned().into());
        };
        let hub = settings.configuration.name.clone();
        let resource = sas::encode_resource(&hub, &[]);
        let expires_at = context.cluster.clock().now().saturating_add(TOKEN_LIFETIME);
        let token = sas::sign(&resource, key, expires_at, Some(SiteRecord::POLICY));
        let call = SiteCall {
            hub,
            address: address.to_owned(),
            ca: self.peer.ca.clone(),
            token: Secret::new(token),
            body,
            needs_new_connection: self.needs_new_connection,
        };
        connector.call_site(&call).await
    }
}

impl PeerError {
    pub(crate) fn unexpected() -> Self {
        Self::Unanswered("the other site sent an unexpected response".to_owned())
    }
}

/// Asks for the other site's report over a new connection.
pub async fn inspect(context: &Context, site: &SiteRecord) -> Result<SiteReport, PeerError> {
    let peer = Peer::of(context, site)?.with_new_connections();
    match peer.call_all(SiteOperation::ReadReport).await? {
        SiteResponse::Report(report) => Ok(report),
        _ => Err(PeerError::unexpected()),
    }
}

/// Returns the next chunk of a response, or `None` at its end.
pub(crate) async fn next_chunk(body: &mut SiteBody) -> Result<Option<Bytes>, String> {
    match timeout(CHUNK_TIMEOUT, body.next()).await {
        Ok(chunk) => chunk.transpose().map_err(|error| error.to_string()),
        Err(_) => Err(format!("the response stalled for {CHUNK_TIMEOUT:?}")),
    }
}
