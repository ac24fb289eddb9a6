//! Per-name locks for stores that cannot complete multipart uploads conditionally. Two endpoints with the same
//! destination finish their files at the same time, both on the partition's leader.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use tokio::sync::{Mutex, OwnedMutexGuard};

static LOCKS: Mutex<BTreeMap<String, Weak<Mutex<()>>>> = Mutex::const_new(BTreeMap::new());

/// Acquires this node's lock for `name`.
pub(super) async fn acquire(name: String) -> OwnedMutexGuard<()> {
    let mut names = LOCKS.lock().await;
    names.retain(|_, lock| lock.strong_count() > 0);
    let lock = names.get(&name).and_then(Weak::upgrade).unwrap_or_default();
    names.insert(name, Arc::downgrade(&lock));
    drop(names);
    lock.lock_owned().await
}
