//! A registration over EST, which has no polls.

use std::sync::Arc;
use std::sync::atomic::AtomicBool;

use roost_edge::{Credential, Edge};
use roost_model::ErrorCode;
use roost_model::issued::IssuanceProtocol;

use super::delay::Delay;
use super::{Applicant, Claim, Submission};
use crate::error::Error;
use crate::id::Id;
use crate::issuance::{IssueError, decode_csr};

impl Applicant {
    /// Creates an applicant of `hub`, even if another hub has the same id scope.
    pub(crate) fn at_hub(hub: &Edge, scope: &str, id: Id, credential: Credential) -> Applicant {
        Applicant(Arc::new(Claim {
            edge: hub.clone(),
            scope: scope.to_owned(),
            id,
            credential,
            delay: Delay::default(),
            needs_object_payload: AtomicBool::new(false),
        }))
    }

    /// Registers the device with a signing request in base64, and waits for its certificate.
    pub(crate) async fn enroll(
        &self,
        csr: &[u8],
        required_ca: Option<String>,
    ) -> Result<Vec<u8>, IssueError> {
        let submission = decode_csr(csr).map(|der| Submission {
            payload: None,
            csr: Some((der, IssuanceProtocol::Est)),
            required_ca,
        });
        let requested = self.submit(submission).await?;
        let finished = self.serve(|claim, token_time| async move {
            let state = claim.state(token_time).await?;
            let state = state.filter(|(_, state, _)| state.status != "assigning");
            state.ok_or_else(|| Error::unavailable("the registration has not finished"))
        });
        let (number, state, chain) = finished.await?;
        if number != requested {
            return Err(
                Error::unavailable("another request has registered this id meanwhile").into(),
            );
        }
        if let Some(leaf) = chain.into_iter().next() {
            return Ok(leaf);
        }
        let cause = state
            .error_message
            .unwrap_or_else(|| "the enrollment is disabled".to_owned());
        Err(match state.error_code.and_then(ErrorCode::from_number) {
            Some(code) if code.is_transient() || code.http_status() == 401 => {
                Error::new(code, cause).into()
            }
            _ => IssueError::Forbidden(cause),
        })
    }
}
