//! The column families of the state database, and the mapping from keys to them.
//!
//! | column family | holds |
//! |---|---|
//! | `event` | the rows of the table `event` that are in no shard |
//! | `event.2` | its [`Shard`] with the prefix 2 |

use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;

use parking_lot::RwLock;
use rocksdb::{
    BoundColumnFamily, Cache, ColumnFamilyDescriptor, DBWithThreadMode, MultiThreaded, Options,
    WriteBufferManager,
};
use self_cell::self_cell;

use crate::error::EngineError;
use crate::options::{Compaction, StateOptions, for_shard};
use crate::table::{Shard, TableId, TableSpec};

/// A database whose column families can be created and dropped while it is shared.
pub(super) type Database = DBWithThreadMode<MultiThreaded>;

/// A handle of a column family. It must outlive the iterators over it, which point to it; the files of a dropped
/// family are deleted with its last handle.
pub(super) type Family<'a> = Arc<BoundColumnFamily<'a>>;

/// The open database with its column families.
pub(super) struct Families {
    specs: Vec<TableSpec>,
    open: OpenDatabase,
    write_buffers: WriteBufferManager,
}

self_cell!(
    struct OpenDatabase {
        owner: Database,
        #[not_covariant]
        dependent: Handles,
    }
);

/// Cached column family handles. The RocksDB binding holds the lock on its own map during the fsyncs that create a
/// family, and reads and writes must not wait for that.
struct Handles<'a> {
    tables: Vec<Family<'a>>,
    shards: RwLock<BTreeMap<Shard, Family<'a>>>,
}

// === impl Families ===

impl Families {
    /// Opens or creates the database with these tables and their existing shards. Without a `compaction` it is
    /// read-only, and opens even if table files are damaged or missing.
    pub(super) fn open(
        path: &Path,
        specs: &[TableSpec],
        options: &StateOptions,
        cache: &Cache,
        compaction: Option<Compaction>,
    ) -> Result<Families, EngineError> {
        let is_writable = compaction.is_some();
        let compaction = compaction.unwrap_or(Compaction::Scheduled);
        let write_buffers = options.write_buffers();
        let mut database = options.database()?;
        database.set_write_buffer_manager(&write_buffers);
        let stored = if path.join("CURRENT").try_exists()? {
            Database::list_cf(&database, path)?
        } else {
            Vec::new()
        };
        let shards = || {
            stored
                .iter()
                .filter_map(|name| Some((name, parse_shard_name(specs, name)?)))
        };
        let table_families = specs.iter().map(|spec| {
            ColumnFamilyDescriptor::new(spec.name, options.table(spec, cache, compaction))
        });
        let shard_families = shards().map(|(name, shard)| {
            ColumnFamilyDescriptor::new(
                name,
                for_shard(options.table(&specs[shard.table.0], cache, compaction)),
            )
        });
        let families = table_families.chain(shard_families);
        let db = if is_writable {
            Database::open_cf_descriptors(&database, path, families)?
        } else {
            database.set_paranoid_checks(false);
            Database::open_cf_descriptors_read_only(&database, path, families, false)?
        };
        let open = OpenDatabase::try_new(db, |db| {
            let tables = specs.iter().map(|spec| family_named(db, spec.name));
            let shards = shards().map(|(name, shard)| Ok((shard, family_named(db, name)?)));
            Ok::<_, EngineError>(Handles {
                tables: tables.collect::<Result<_, _>>()?,
                shards: RwLock::new(shards.collect::<Result<_, EngineError>>()?),
            })
        })?;
        Ok(Families {
            specs: specs.to_vec(),
            open,
            write_buffers,
        })
    }

    pub(super) fn db(&self) -> &Database {
        self.open.borrow_owner()
    }

    pub(super) fn memtable_bytes(&self) -> usize {
        self.write_buffers.get_usage()
    }

    pub(super) fn specs(&self) -> &[TableSpec] {
        &self.specs
    }

    pub(super) fn spec(&self, table: TableId) -> Result<&TableSpec, EngineError> {
        self.specs
            .get(table.0)
            .ok_or_else(|| EngineError::no_table(table))
    }

    /// The column family that holds a key of a table.
    pub(super) fn for_key(&self, table: TableId, key: &[u8]) -> Result<Family<'_>, EngineError> {
        let has_shards = self.spec(table)?.large_values;
        Ok(self.open.with_dependent(|_, handles| {
            let sharded = key.first_chunk().filter(|_| has_shards).and_then(|prefix| {
                let prefix = u16::from_be_bytes(*prefix);
                handles.shards.read().get(&Shard { table, prefix }).cloned()
            });
            sharded.unwrap_or_else(|| Arc::clone(&handles.tables[table.0]))
        }))
    }

    /// The column families of all tables in their order, and then those of the shards.
    pub(super) fn all(&self) -> Vec<Family<'_>> {
        self.open.with_dependent(|_, handles| {
            let shards = handles.shards.read();
            handles
                .tables
                .iter()
                .chain(shards.values())
                .cloned()
                .collect::<Vec<_>>()
        })
    }

    /// Returns the table with large values to which a column family belongs.
    pub(super) fn large_table(&self, family: &str) -> Option<TableId> {
        let name = family.split('.').next()?;
        let mut specs = self.specs.iter();
        specs
            .position(|spec| spec.large_values && spec.name == name)
            .map(TableId)
    }

    pub(super) fn shards(&self) -> Vec<Shard> {
        self.open
            .with_dependent(|_, handles| handles.shards.read().keys().copied().collect())
    }

    pub(super) fn has_shard(&self, shard: Shard) -> bool {
        self.open
            .with_dependent(|_, handles| handles.shards.read().contains_key(&shard))
    }

    pub(super) fn create_shard(&self, shard: Shard, options: &Options) -> Result<(), EngineError> {
        let name = self.shard_name(shard)?;
        self.open.with_dependent(|db, handles| {
            db.create_cf(&name, options)?;
            let family = family_named(db, &name)?;
            handles.shards.write().insert(shard, family);
            Ok(())
        })
    }

    pub(super) fn drop_shard(&self, shard: Shard) -> Result<(), EngineError> {
        let name = self.shard_name(shard)?;
        self.open.with_dependent(|db, handles| {
            db.drop_cf(&name)?;
            let family = handles.shards.write().remove(&shard);
            // Dropping the handle deletes the files, so do it outside of the lock.
            drop(family);
            Ok(())
        })
    }

    fn shard_name(&self, shard: Shard) -> Result<String, EngineError> {
        Ok(format!("{}.{}", self.spec(shard.table)?.name, shard.prefix))
    }
}

fn parse_shard_name(specs: &[TableSpec], name: &str) -> Option<Shard> {
    let (table, prefix) = name.rsplit_once('.')?;
    let table = specs
        .iter()
        .position(|spec| spec.name == table && spec.large_values)?;
    Some(Shard {
        table: TableId(table),
        prefix: prefix.parse().ok()?,
    })
}

fn family_named<'a>(db: &'a Database, name: &str) -> Result<Family<'a>, EngineError> {
    db.cf_handle(name)
        .ok_or_else(|| EngineError::damaged(format!("column family {name} is missing")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::Batch;
    use crate::state::StateStore;

    #[test]
    fn a_write_that_waits_for_a_lock_counts_as_pending() {
        let dir = tempfile::TempDir::new().unwrap();
        let tables = [TableSpec {
            name: "large",
            large_values: true,
        }];
        let store = StateStore::open(dir.path(), &tables, StateOptions::default()).unwrap();
        let mut batch = Batch::default();
        batch.put(TableId(0), b"key", b"value");
        store.inner.families.open.with_dependent(|_, handles| {
            std::thread::scope(|scope| {
                let _locked = handles.shards.write();
                scope.spawn(|| store.write(batch).unwrap());
                while store.pending_after().is_none() {
                    std::thread::yield_now();
                }
            });
        });
        assert_eq!(store.pending_after(), None);
    }
}
