//! Bounds the requests in progress of each caller that is limited to customers.

use std::collections::HashMap;
use std::sync::{Arc, Mutex, PoisonError};

use roost_model::{ErrorCode, HubId};

use crate::error::ApiError;

/// The maximum number of one caller's requests and streams in progress at a listener.
const MAX_REQUESTS: usize = 16;

/// Counts each caller's requests as the clones of a pointer.
#[derive(Debug, Default)]
pub(crate) struct RequestCounts(Mutex<HashMap<(HubId, String), Arc<()>>>);

impl RequestCounts {
    pub(crate) fn admit(&self, hub: HubId, caller: String) -> Result<Arc<()>, ApiError> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.retain(|_, it| Arc::strong_count(it) > 1);
        let own = all.entry((hub, caller)).or_default();
        if Arc::strong_count(own) > MAX_REQUESTS {
            let text =
                format!("you have the maximum of {MAX_REQUESTS} requests in progress at this node");
            return Err(ApiError::new(ErrorCode::ThrottlingException, text));
        }
        Ok(Arc::clone(own))
    }
}
