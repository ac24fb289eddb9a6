//! The rows of hubs in the meta group, since level 6. A change writes only the rows that it touches. The rest of the
//! meta state is in a single "head row", whose key is the group id alone.
//!
//! ```text
//! key = group u32 BE │ an encoded Key        value
//!                      Hub(hub)              its record: placement and settings
//!                      Routing(hub)          its routing
//!                      Document(hub, key)    one document with its entity tag
//! ```

use std::collections::BTreeMap;
use std::io;
use std::sync::Arc;

use bincode::{Decode, Encode};
use roost_engine::{Batch, GroupId, StateStore};
use roost_model::document::DocumentKey;
use roost_model::{HubId, codec};
use roost_partition::META_TABLE;

use crate::meta::documents::Documents;
use crate::meta::state::MetaState;
use crate::meta::version::{VERSION, version_of};

const KEY_VERSION: u8 = 1;

/// The order of variants is the encoding: append only.
#[derive(Debug, Encode, Decode)]
enum Key {
    Hub(HubId),
    Routing(HubId),
    Document(HubId, DocumentKey),
}

/// Adds the stored rows to a state that was read from the head row.
pub(super) fn read(store: &StateStore, group: GroupId, state: &mut MetaState) -> io::Result<()> {
    let (from, to) = range(group);
    for row in store.scan(META_TABLE, &from, &to) {
        let (key, value) = row.map_err(io::Error::other)?;
        let key = codec::decode(KEY_VERSION, &key[size_of::<u32>()..]);
        match key.map_err(io::Error::other)?.1 {
            Key::Hub(hub) => drop(state.hubs.insert(hub, decode(&value)?)),
            Key::Routing(hub) => drop(state.routing.insert(hub, decode(&value)?)),
            Key::Document(hub, key) => {
                let documents = Arc::make_mut(state.documents.entry(hub).or_default());
                documents.0.insert(key, decode(&value)?);
            }
        }
    }
    Ok(())
}

/// Writes the rows that differ from `before`, or replaces all rows if it is `None`.
pub(super) fn write(
    batch: &mut Batch,
    group: GroupId,
    before: Option<&MetaState>,
    after: &MetaState,
) {
    if before.is_none() {
        let (from, to) = range(group);
        batch.delete_range(META_TABLE, &from, &to);
    }
    let empty = MetaState::default();
    let no_documents = Arc::<Documents>::default();
    let before = before.unwrap_or(&empty);
    let mut rows = Rows {
        batch,
        group,
        version: version_of(after.level),
    };
    rows.update(&before.hubs, &after.hubs, |hub| Key::Hub(*hub));
    rows.update(&before.routing, &after.routing, |hub| Key::Routing(*hub));
    let removed = before
        .documents
        .keys()
        .filter(|hub| !after.documents.contains_key(hub));
    for hub in after.documents.keys().chain(removed) {
        let [old, new] =
            [before, after].map(|state| state.documents.get(hub).unwrap_or(&no_documents));
        if !Arc::ptr_eq(old, new) {
            rows.update(&old.0, &new.0, |key| Key::Document(*hub, key.clone()));
        }
    }
}

struct Rows<'a> {
    batch: &'a mut Batch,
    group: GroupId,
    version: u8,
}

impl Rows<'_> {
    fn update<K: Ord, V: PartialEq + Encode>(
        &mut self,
        before: &BTreeMap<K, V>,
        after: &BTreeMap<K, V>,
        key_of: impl Fn(&K) -> Key,
    ) {
        let group = self.group.0.to_be_bytes();
        let key = |id| [&group[..], &codec::encode(KEY_VERSION, &key_of(id))].concat();
        for id in before.keys().filter(|id| !after.contains_key(id)) {
            self.batch.delete(META_TABLE, &key(id));
        }
        for (id, value) in after
            .iter()
            .filter(|(id, value)| before.get(id) != Some(value))
        {
            self.batch
                .put(META_TABLE, &key(id), &codec::encode(self.version, value));
        }
    }
}

/// Returns the key range of the hub rows, which follow the head row.
fn range(group: GroupId) -> (Vec<u8>, [u8; 4]) {
    let from = [&group.0.to_be_bytes()[..], &[0]].concat();
    (from, (group.0 + 1).to_be_bytes())
}

fn decode<T: Decode<codec::Version>>(bytes: &[u8]) -> io::Result<T> {
    codec::decode_versioned(VERSION, bytes).map_err(io::Error::other)
}

#[cfg(test)]
mod tests {
    use bytes::Bytes;
    use roost_engine::StateOptions;
    use roost_model::document::{AccessSettings, SiteRecord, SiteRole, StoredDocument};
    use roost_model::{ETag, Level, Timestamp};
    use roost_partition::{Payload, Position};
    use tokio::sync::watch;

    use super::*;
    use crate::ids::META_GROUP;
    use crate::meta::samples::{new_hub, put_document, with_hubs};
    use crate::meta::{CopiedItem, CopyStep, MetaCommand, MetaMachine, SiteChange};

    fn store() -> (StateStore, tempfile::TempDir) {
        let folder = tempfile::tempdir().unwrap();
        let tables = roost_partition::tables();
        (
            StateStore::open(folder.path(), &tables, StateOptions::default()).unwrap(),
            folder,
        )
    }

    fn open(store: &StateStore) -> (MetaMachine, watch::Receiver<Arc<MetaState>>) {
        let (published, state) = watch::channel(Arc::default());
        (
            MetaMachine::open(store.clone(), META_GROUP, published, Level::NEWEST).unwrap(),
            state,
        )
    }

    fn open_with_state(
        store: &StateStore,
        state: &MetaState,
    ) -> (MetaMachine, watch::Receiver<Arc<MetaState>>) {
        let first = Position { index: 1, term: 1 };
        open(store)
            .0
            .initialize(state, first, Bytes::new())
            .unwrap();
        open(store)
    }

    fn apply(machine: &mut MetaMachine, change: MetaCommand) {
        let index = machine.applied().position.unwrap().index + 1;
        let entry = (
            Position { index, term: 1 },
            Payload::Command(change.to_bytes()),
        );
        machine.apply(vec![entry]).unwrap();
    }

    fn rows(store: &StateStore) -> usize {
        let (from, to) = range(META_GROUP);
        store.scan(META_TABLE, &from, &to).count()
    }

    #[test]
    fn hubs_and_documents_get_rows_with_the_upgrade_and_lose_them_when_they_are_deleted() {
        let (store, _folder) = store();
        let mut old = with_hubs(&[1, 1]);
        old.level = Level::ROUTES;
        let (mut machine, state) = open_with_state(&store, &old);
        assert_eq!(rows(&store), 0);
        let level = Level::DOCUMENTS;
        let asked = old.nodes.keys().copied().collect();
        for (command, expected) in [
            (MetaCommand::Raise { level, asked }, 2),
            (put_document(HubId(0), "a", Some(3), None), 3),
            (put_document(HubId(1), "a", Some(3), None), 4),
            (put_document(HubId(0), "a", None, Some(ETag(1))), 3),
            (MetaCommand::DeleteHub(HubId(1)), 1),
        ] {
            apply(&mut machine, command.clone());
            assert_eq!(rows(&store), expected, "{command:?}");
            assert_eq!(*open(&store).1.borrow(), *state.borrow(), "{command:?}");
        }
    }

    #[test]
    fn the_role_of_a_site_and_what_it_has_copied_are_stored() {
        let (store, _folder) = store();
        let (mut machine, state) = open_with_state(&store, &with_hubs(&[1]));
        let replace = SiteChange::Replace {
            expected: Box::default(),
            next: Box::new(SiteRecord::default().in_epoch(1, SiteRole::Standby)),
            at: Timestamp(1),
        };
        let document = StoredDocument {
            etag: ETag(3),
            bytes: vec![1_u8].into(),
        };
        let copy = SiteChange::Copy(CopyStep {
            epoch: 1,
            revision: 9,
            settings_revision: 3,
            items: vec![
                CopiedItem::Settings(Box::new(new_hub("hub0.local", 1).settings)),
                CopiedItem::Routing(Some(Arc::default())),
                CopiedItem::Document(DocumentKey::of::<AccessSettings>(""), Some(document)),
            ],
            is_last: true,
        });
        for (change, expected) in [(replace, 2), (copy, 4)] {
            apply(&mut machine, MetaCommand::Site(HubId(0), change));
            assert_eq!(rows(&store), expected);
            assert_eq!(*open(&store).1.borrow(), *state.borrow());
        }
    }

    #[test]
    fn a_state_of_any_size_opens_and_replaces_another_as_a_snapshot() {
        for level in [Level::FIRST, Level::ROUTES, Level::DOCUMENTS] {
            let mut large = with_hubs(&[1]);
            let groups = &mut large
                .hubs
                .get_mut(&HubId(0))
                .unwrap()
                .settings
                .consumer_groups;
            groups.insert("g".repeat(codec::DECODE_LIMIT + 1));
            large.level = level;
            large.cluster_key.take_if(|_| level == Level::FIRST);
            let (sender, _sender_folder) = store();
            let (receiver, _receiver_folder) = store();
            let (machine, state) = open_with_state(&sender, &large);
            assert!(**state.borrow() == large, "level {level}");

            let mut outdated = with_hubs(&[1, 1]);
            outdated.level = level;
            open_with_state(&receiver, &outdated)
                .0
                .adopt(&machine.encode())
                .unwrap();
            assert!(**open(&receiver).1.borrow() == large, "level {level}");
        }
    }

    #[test]
    fn row_keys_are_stable() {
        let document = DocumentKey::of::<roost_model::document::Ceilings>("a");
        let keys = [
            Key::Hub(HubId(7)),
            Key::Routing(HubId(7)),
            Key::Document(HubId(7), document),
        ];
        let expected: [&[u8]; 3] = [&[1, 0, 7], &[1, 1, 7], &[1, 2, 7, 0, 1, b'a']];
        assert_eq!(keys.map(|key| codec::encode(KEY_VERSION, &key)), expected);
    }
}
