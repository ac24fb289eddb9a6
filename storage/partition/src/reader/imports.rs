//! Imports of identities that exist already.

use roost_model::{Identity, Precondition, identity_key};

use super::Reader;
use crate::error::PartitionError;
use crate::op::is_runtime_module;
use crate::operation::Operation;
use crate::table::TWIN;

impl Reader {
    /// Strips unchanged sections of exported twins from `operations` before proposing, so that reimporting an export is
    /// idempotent. Edge runtime modules already exist, with default twins, when their own lines are applied.
    ///
    /// A twin write between this check and the apply is preserved, as if it were ordered after the import.
    ///
    /// # Errors
    /// Fails on a database error or a corrupt row.
    pub fn strip_unchanged_twins(
        &self,
        operations: &mut [Operation],
    ) -> Result<(), PartitionError> {
        for at in 0..operations.len() {
            let (earlier, rest) = operations.split_at_mut(at);
            let Some(Operation::PutIdentity(put)) = rest.first_mut() else {
                continue;
            };
            let identity = &put.draft.identity;
            let Some(imported) = put.twin.as_mut().filter(|twin| {
                twin.precondition == Precondition::None
                    && twin.update.is_of_export()
                    && !earlier
                        .iter()
                        .any(|operation| may_change(operation, identity))
            }) else {
                continue;
            };
            let twin = self.twin(identity)?;
            imported.update.leave_out_unchanged(&twin.view());
            if imported.update.is_empty() {
                put.twin = None;
            }
        }
        Ok(())
    }

    /// Returns the size of the stored twin that an operation would rewrite or delete.
    ///
    /// # Errors
    /// Fails on a database error.
    pub fn affected_twin_bytes(&self, operation: &Operation) -> Result<usize, PartitionError> {
        let identity = match operation {
            Operation::PutIdentity(put) if put.twin.is_some() => &put.draft.identity,
            Operation::UpdateTwin(update) => &update.identity,
            Operation::DeleteIdentity(delete) => &delete.identity,
            _ => return Ok(0),
        };
        let row = self.read(|rows, _| Ok(rows.get(TWIN, &identity_key(identity))?))?;
        Ok(row.map_or(0, |row| row.len()))
    }
}

/// Returns whether `operation` may change the identity's twin.
fn may_change(operation: &Operation, identity: &Identity) -> bool {
    match operation {
        Operation::PutIdentity(put) => {
            let other = &put.draft.identity;
            let removes_edge_modules = put.draft.edge.is_none() && other.device == identity.device;
            other == identity
                || (removes_edge_modules && !other.is_module() && is_runtime_module(identity))
        }
        Operation::DeleteIdentity(delete) => {
            let other = &delete.identity;
            other == identity || (!other.is_module() && other.device == identity.device)
        }
        Operation::UpdateTwin(update) => {
            let changes = update.tags.is_some() || update.desired.is_some();
            changes && update.identity == *identity
        }
        _ => true,
    }
}
