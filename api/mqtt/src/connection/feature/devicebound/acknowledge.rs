//! Acknowledgements of cloud-to-device messages.
//!
//! The C SDK sends a PUBACK whenever the application finishes a message, and none for an abandoned one. MQTT requires
//! PUBACKs in message order (3.1.1, 4.6) and ntex-mqtt otherwise closes the connection, which would redeliver
//! acknowledged messages. PUBACKs are therefore intercepted here and matched by packet id.

use std::num::NonZeroU16;

use roost_model::Settlement;

use crate::connection::Connection;

/// Completes the cloud-to-device message that a PUBACK acknowledges.
pub(crate) fn acknowledge(connection: &Connection, packet_id: NonZeroU16) {
    connection.touch();
    // An unknown id is stale: its message was already acknowledged or will be redelivered.
    if let Some(lock) = connection.features.messages.acknowledge(packet_id) {
        connection.session.settle(lock, Settlement::Complete);
    }
}
