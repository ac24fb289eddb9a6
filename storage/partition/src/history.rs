//! The end of an identity's last connection is in its record, so that a detach writes no history.

use roost_model::history::{Connection, ConnectionEnd};
use roost_model::{ConnectionEpoch, IdentityRecord};

/// Fills in the end of the identity's own closed connections from `record`. `attached` is its current session.
pub(crate) fn complete(
    history: &mut [Connection],
    record: &IdentityRecord,
    attached: Option<ConnectionEpoch>,
) {
    let is_over = |one: &&mut Connection| {
        one.client.is_none() && one.end.is_none() && Some(one.epoch) != attached
    };
    if let Some(ending) = record.last_ending {
        for connection in history.iter_mut().filter(is_over) {
            let at = record.connection_state_updated_at.max(connection.from);
            connection.end = Some((at, ConnectionEnd::Detached(ending.reason)));
        }
    }
}
