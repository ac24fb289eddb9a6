//! Writes a line of an import that omits some of an identity's fields.

use super::omitted_fields::OmittedFields;
use super::put_identity::{IdentityPut, PutIdentity};
use super::restore_identity::RestoreIdentity;
use crate::context::{Context, Stop};

/// A write in which an existing identity keeps the stored values of the omitted fields.
///
/// The values are read when the operation is applied, so it needs no entity tag to preserve a concurrent update.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum MergeIdentity {
    Put(PutIdentity, OmittedFields),
    Restore(RestoreIdentity, OmittedFields),
}

impl MergeIdentity {
    pub(crate) fn size_hint(&self) -> usize {
        match self {
            Self::Put(put, _) | Self::Restore(RestoreIdentity { put, .. }, _) => put.size_hint(),
        }
    }

    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<IdentityPut, Stop> {
        match self {
            Self::Put(put, omitted) => put.merge(None, omitted, context),
            Self::Restore(restore, omitted) => restore.merge(omitted, context),
        }
    }
}
