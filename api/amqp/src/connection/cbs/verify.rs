//! Verifies a device's token at its partition leader.

use std::sync::Arc;

use roost_edge::{Answer, Cause, Credential, Edge, Place, Refusal, Session};
use roost_model::{ErrorCode, Identity, Timestamp};

use crate::connection::outage::RETRY_INTERVAL;
use crate::grants::{Signer, Verified, is_for_endpoint};

/// An identity that a token may be for.
pub(in crate::connection) struct Candidate {
    pub(super) identity: Identity,
    /// The session that the token would renew.
    pub(super) session: Option<Arc<Session>>,
    /// The signer that the token must have.
    pub(super) signer: Option<Signer>,
}

/// How often a token is sent to a leader that is missing or busy.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(in crate::connection) enum Attempts {
    One,
    UntilAnswered,
}

/// Verifies a token against the first candidate, then the second. If both fail, returns the first refusal, unless the
/// token's signature matched only the second.
pub(in crate::connection) async fn verify_candidates(
    edge: &Edge,
    (first, second): (Candidate, Option<Candidate>),
    token: &str,
    attempts: Attempts,
) -> (Identity, Result<Verified, Refusal>) {
    let identity = first.identity.clone();
    let refusal = match verify(edge, first, token, attempts).await {
        Err(refusal) if !refusal.is_transient() => refusal,
        result => return (identity, result),
    };
    let Some(second) = second else {
        return (identity, Err(refusal));
    };
    let other = second.identity.clone();
    match verify(edge, second, token, attempts).await {
        Ok(verified) => (other, Ok(verified)),
        // The signature matches only the second identity.
        Err(next) if is_unauthorized(&refusal) && !is_unauthorized(&next) => (other, Err(next)),
        Err(_) => (identity, Err(refusal)),
    }
}

/// Returns `true` for the generic authentication failure. Specific reasons are disclosed only for authentic tokens.
fn is_unauthorized(refusal: &Refusal) -> bool {
    refusal.code() == ErrorCode::IotHubUnauthorized
}

/// Verifies a token for one identity, and renews its session. Fails if the session requires a different signing key.
async fn verify(
    edge: &Edge,
    candidate: Candidate,
    token: &str,
    attempts: Attempts,
) -> Result<Verified, Refusal> {
    let Candidate {
        identity,
        session,
        signer: required,
    } = candidate;
    if required.is_none() && !is_for_endpoint(token) {
        let expires_at = verify_with_retry(edge, &identity, session, token, attempts).await?;
        return Ok(Verified {
            expires_at,
            signer: None,
        });
    }
    let expires_at = verify_with_retry(edge, &identity, None, token, attempts).await?;
    let signer = Box::pin(edge.token_signer(&identity, token)).await?;
    check_signer(&signer, required.as_ref())?;
    if session.is_some() {
        verify_with_retry(edge, &identity, session, token, attempts).await?;
    }
    Ok(Verified {
        expires_at,
        signer: Some(signer),
    })
}

pub(super) fn check_signer(signer: &Signer, required: Option<&Signer>) -> Result<(), Refusal> {
    if required.is_none_or(|required| required == signer) {
        return Ok(());
    }
    Err(Refusal::new(
        ErrorCode::IotHubUnauthorized,
        "tokens for the endpoints of a device must be signed with one key: detach its links to change the key",
    ))
}

/// Verifies a token at the partition leader.
async fn verify_with_retry(
    edge: &Edge,
    identity: &Identity,
    mut session: Option<Arc<Session>>,
    token: &str,
    attempts: Attempts,
) -> Result<Timestamp, Refusal> {
    loop {
        let credential = Credential::Sas(token.to_owned());
        let result = match &session {
            Some(session) => session.renew(credential).await,
            None => {
                let host = edge.hub().to_string();
                edge.prove(identity.clone(), &host, credential).await
            }
        };
        match &result {
            Err(refusal)
                if refusal.answer(Place::PutToken) == Answer::Wait
                    && attempts == Attempts::UntilAnswered =>
            {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            // The session has ended meanwhile, but the token may still be valid.
            Err(refusal) if refusal.cause() == Cause::Superseded && session.is_some() => {
                session = None;
            }
            _ => return result,
        }
    }
}

/// Waits until the device's attach can be served. A leader verifies a token even without a quorum.
///
/// # Errors
/// 429001 at a limit on connections. Tokens that waited for that would hold the credit that renewals need.
pub(super) async fn wait_until_connectable(
    edge: &Edge,
    identity: &Identity,
) -> Result<(), Refusal> {
    loop {
        match edge.check_connectable(identity.clone()).await {
            Err(refusal) if refusal.code() != ErrorCode::ThrottlingException => {
                tokio::time::sleep(RETRY_INTERVAL).await;
            }
            result => return result,
        }
    }
}
