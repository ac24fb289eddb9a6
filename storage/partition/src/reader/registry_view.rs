//! All devices and modules at one moment.

use bytes::Bytes;
use roost_model::Identity;

use super::Reader;
use crate::error::PartitionError;
use crate::read_view::ReadView;
use crate::shared::ExportGuard;
use crate::table::{self, IDENTITY, TWIN};

/// The registry as it was when the view was made. While it lives, its rows stay on disk.
#[derive(Debug)]
pub struct RegistryView {
    view: ReadView,
    /// The next identity key to read; `None` at the end.
    from: Option<Vec<u8>>,
    _guard: ExportGuard,
}

/// One identity's rows, as they are stored.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RegistryRow {
    /// A `roost_model::IdentityRecord` in its versioned encoding.
    pub record: Bytes,
    /// The encoded twin; `None` if it was never written.
    pub twin: Option<Bytes>,
}

impl Reader {
    /// Opens a view of all identities after `after`, each device followed by its modules.
    ///
    /// # Errors
    /// Fails on a database error or corrupt rows.
    pub fn registry_view(&self, after: Option<&Identity>) -> Result<RegistryView, PartitionError> {
        let guard = self.shared.export_guard();
        let view = self.read(|rows, _| ReadView::new(rows.store.view(), rows.prefix, self.id))?;
        Ok(RegistryView {
            view,
            from: Some(after.map(table::identity::after).unwrap_or_default()),
            _guard: guard,
        })
    }
}

impl RegistryView {
    /// Reads about `bytes` of identities and twins from disk. Returns an empty page at the end.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn next_page(&mut self, bytes: usize) -> Result<Vec<RegistryRow>, PartitionError> {
        let Some(from) = self.from.take() else {
            return Ok(Vec::new());
        };
        let mut records = Vec::new();
        let mut size = 0;
        let mut next = None;
        self.view.walk(IDENTITY, &from, false, |suffix, record| {
            if size >= bytes {
                next = Some(suffix.to_vec());
                return false;
            }
            size += record.len();
            records.push((suffix.to_vec(), Bytes::copy_from_slice(record)));
            true
        })?;
        self.from = next;
        let mut rows = Vec::with_capacity(records.len());
        let mut size = 0;
        for (suffix, record) in records {
            if size >= bytes {
                self.from = Some(suffix);
                break;
            }
            let twin = self.view.get(TWIN, &suffix)?;
            size += record.len() + twin.as_ref().map_or(0, |twin| twin.len());
            rows.push(RegistryRow { record, twin });
        }
        Ok(rows)
    }
}
