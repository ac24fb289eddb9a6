//! Connection history. A detach does not write it: the last connection's end is read from the identity's record.

use roost_model::history::{Connection, ConnectionEnd};
use roost_model::{ConnectionEpoch, IdentityRecord};

/// Fills in the end of closed connections from `record`, except for those with a plain MQTT client id. `attached` is
/// the current session.
pub(crate) fn fill_in_ends(
    history: &mut [Connection],
    record: &IdentityRecord,
    attached: Option<ConnectionEpoch>,
) {
    let needs_end = |item: &&mut Connection| {
        item.client.is_none() && item.end.is_none() && Some(item.epoch) != attached
    };
    if let Some(ending) = record.last_ending {
        for connection in history.iter_mut().filter(needs_end) {
            let at = record.connection_state_updated_at.max(connection.from);
            connection.end = Some((at, ConnectionEnd::Detached(ending.reason)));
        }
    }
}
