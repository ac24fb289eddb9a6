//! Keeps one hub or caller from exhausting the dashboard listener's resources.

use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::{Duration, Instant};

use roost_model::pool::{PoolPermit, SharedPool};
use roost_model::{ErrorCode, HubId};

use crate::error::ApiError;

/// The maximum number of open requests and streams per hub. All hubs together may have twice as many.
const MAX_REQUESTS: usize = 256;
/// The maximum number of sign-ins per hub that may wait for an identity provider. They have their own pool, because
/// anyone can start one.
const MAX_CODE_EXCHANGES: usize = 16;
/// The maximum number of open connections; additional ones wait to be accepted. Even with full pools, connections
/// remain for the page and the operator.
pub(super) const MAX_CONNECTIONS: usize = 2 * (MAX_REQUESTS + MAX_CODE_EXCHANGES) + 96;

/// The maximum number of sign-ins per policy or user in each [`SIGN_IN_WINDOW`].
const MAX_SIGN_INS: u32 = 120;
const SIGN_IN_WINDOW: Duration = Duration::from_secs(60);

/// The limits of one listener.
#[derive(Debug)]
pub(super) struct Limits {
    requests: SharedPool,
    code_exchanges: SharedPool,
    sign_ins: Mutex<Window>,
}

/// The number of sign-ins since `start`, by hub and authenticated caller.
#[derive(Debug)]
struct Window {
    start: Instant,
    counts: HashMap<(HubId, String), u32>,
}

impl Limits {
    pub(super) fn new() -> Self {
        Limits {
            requests: SharedPool::new(MAX_REQUESTS),
            code_exchanges: SharedPool::new(MAX_CODE_EXCHANGES),
            sign_ins: Mutex::new(Window {
                start: Instant::now(),
                counts: HashMap::new(),
            }),
        }
    }

    pub(super) fn admit_request(&self, hub: HubId) -> Result<PoolPermit, ApiError> {
        let permit = self.requests.try_acquire(hub, 1);
        permit.ok_or_else(|| {
            throttled("this hub has too many open requests in this node's dashboard")
        })
    }

    pub(super) fn admit_code_exchange(&self, hub: HubId) -> Result<PoolPermit, ApiError> {
        let permit = self.code_exchanges.try_acquire(hub, 1);
        permit.ok_or_else(|| throttled("too many sign-ins are waiting for the provider: try again"))
    }

    pub(super) fn admit_sign_in(
        &self,
        hub: HubId,
        caller: String,
        now: Instant,
    ) -> Result<(), ApiError> {
        let mut window = self.sign_ins.lock().unwrap_or_else(PoisonError::into_inner);
        if now.duration_since(window.start) >= SIGN_IN_WINDOW {
            window.start = now;
            window.counts = HashMap::new();
        }
        let count = window.counts.entry((hub, caller)).or_default();
        if *count >= MAX_SIGN_INS {
            let error = throttled("too many sign-ins with this credential: try again in a minute");
            return Err(error.retry_after(SIGN_IN_WINDOW));
        }
        *count += 1;
        Ok(())
    }
}

fn throttled(text: &str) -> ApiError {
    ApiError::new(ErrorCode::ThrottlingException, text)
}

#[cfg(test)]
mod tests {
    use actix_web::body::BoxBody;

    use super::*;
    use crate::respond::with_permit;

    #[test]
    fn a_hub_at_its_request_limit_does_not_block_another_hub() {
        let limits = Limits::new();
        let open = |_| with_permit(BoxBody::new(()), limits.admit_request(HubId(1)).ok());
        let mut bodies: Vec<_> = (0..MAX_REQUESTS).map(open).collect();
        assert!(limits.admit_request(HubId(1)).is_err());
        assert!(limits.admit_request(HubId(2)).is_ok());
        bodies.pop();
        assert!(limits.admit_request(HubId(1)).is_ok());
    }

    #[test]
    fn sign_ins_are_throttled_for_each_caller() {
        let now = Instant::now();
        let limits = Limits::new();
        let admits = |hub, caller: &str, at| {
            limits
                .admit_sign_in(HubId(hub), caller.to_owned(), at)
                .is_ok()
        };
        assert!((0..MAX_SIGN_INS).all(|_| admits(1, "device", now)));
        assert!(!admits(1, "device", now));
        assert!(admits(1, "owner", now) && admits(2, "device", now));
        assert!(admits(1, "device", Instant::now() + SIGN_IN_WINDOW));
    }
}
