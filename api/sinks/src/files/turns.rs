//! Lets the writers of one name take turns, for stores that cannot refuse to replace a file of several parts. Two
//! endpoints with one place end their files at the same moment, on the node that leads the partition.

use std::collections::BTreeMap;
use std::sync::{Arc, Weak};

use tokio::sync::{Mutex, OwnedMutexGuard};

static NAMES: Mutex<BTreeMap<String, Weak<Mutex<()>>>> = Mutex::const_new(BTreeMap::new());

/// Waits until no other lane of this node holds the guard of this name.
pub(super) async fn wait_for(name: String) -> OwnedMutexGuard<()> {
    let mut names = NAMES.lock().await;
    names.retain(|_, lock| lock.strong_count() > 0);
    let lock = names.get(&name).and_then(Weak::upgrade).unwrap_or_default();
    names.insert(name, Arc::downgrade(&lock));
    drop(names);
    lock.lock_owned().await
}
