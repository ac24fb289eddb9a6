//! Replaces or swaps an identity's keys.

use roost_model::{Authentication, Identity, SymmetricKeys};

use super::update_identity::Updated;
use crate::context::{Context, Stop};
use crate::rejection::Rejection;

/// Changes an identity's keys, and ends its session if that used a replaced key. A session that used the other key
/// continues.
///
/// Fails with [`Rejection::DeviceNotFound`], [`Rejection::ModuleNotFound`] and [`Rejection::NoKeys`].
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub struct RegenerateKeys {
    /// The owner of the keys.
    pub identity: Identity,
    pub which: WhichKey,
    /// The new keys, generated before the operation is proposed. `which` selects those that are used.
    pub fresh: SymmetricKeys,
}

/// Which of an identity's keys to replace.
#[derive(Debug, Clone, Copy, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub enum WhichKey {
    Primary,
    Secondary,
    Both,
    /// Swaps the primary and secondary keys.
    Swap,
}

impl RegenerateKeys {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<Updated, Stop> {
        let mut record = context.existing(&self.identity)?;
        if record.identity.is_module() {
            context.check_not_moving(&record)?;
        }
        let Authentication::Sas(keys) = record.authentication else {
            return Err(Rejection::NoKeys.into());
        };
        let SymmetricKeys { primary, secondary } = keys;
        let fresh = self.fresh;
        let (primary, secondary) = match self.which {
            WhichKey::Primary => (fresh.primary, secondary),
            WhichKey::Secondary => (primary, fresh.secondary),
            WhichKey::Both => (fresh.primary, fresh.secondary),
            WhichKey::Swap => (secondary, primary),
        };
        record.authentication = Authentication::Sas(SymmetricKeys { primary, secondary });
        record.etag = context.row.next_etag();
        let ended = context.end_session_if_revoked(&mut record)?;
        context.put_identity(&record);
        Ok(Updated {
            record,
            ended: ended.into_iter().collect(),
            desired: None,
        })
    }
}
