//! Presents the files of all hubs to the cluster layer as one store.

use std::path::Path;
use std::sync::{Arc, Weak};

use futures::future::{BoxFuture, join_all};
use roost_cluster::{Check, Defect, Store};
use roost_model::ETag;

use super::Inner;
use crate::node::Context;
use crate::node::files::{FileStorage, STORE_NAME};
use crate::replica::health;

pub(super) struct FileHealth {
    pub(super) hubs: Weak<Inner>,
    pub(super) storage: FileStorage,
}

impl FileHealth {
    fn hubs(&self) -> Vec<Arc<Context>> {
        let Some(hubs) = self.hubs.upgrade() else {
            return Vec::new();
        };
        let others = hubs.additional.read();
        others
            .values()
            .chain([&hubs.first])
            .map(|system| Arc::clone(&system.context))
            .collect()
    }
}

impl Store for FileHealth {
    fn name(&self) -> &'static str {
        STORE_NAME
    }

    fn folder(&self) -> &Path {
        &self.storage.dir
    }

    fn reserve_bytes(&self) -> Option<u64> {
        Some(self.storage.options.min_free_bytes)
    }

    fn is_in_use(&self) -> bool {
        self.hubs().iter().any(|hub| {
            hub.files
                .progress
                .borrow()
                .values()
                .any(|replica| replica.checked > ETag(0))
        })
    }

    fn defects(&self, check: Check) -> BoxFuture<'_, Vec<Defect>> {
        Box::pin(async move {
            let hubs = self.hubs();
            join_all(hubs.iter().map(|hub| health::defects(hub, check)))
                .await
                .concat()
        })
    }
}
