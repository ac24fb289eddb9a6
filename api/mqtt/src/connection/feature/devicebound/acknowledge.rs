//! Acknowledgements of cloud-to-device messages.
//!
//! The SDK for C sends no PUBACK for a message that its application abandons, and one for each other
//! message whenever the application is done with it. MQTT wants them in the order of the messages (3.1.1,
//! 4.6), and the framework closes a connection that does not keep to it; the device would then get again
//! what it has acknowledged. So they are taken here, by their packet ids, before the framework sees them.

use std::num::NonZeroU16;

use roost_model::Settlement;

use crate::connection::Connection;

/// Completes the message of a PUBACK.
pub(crate) fn acknowledge(connection: &Connection, packet_id: NonZeroU16) {
    connection.touch();
    // An unknown one is late: the message was acknowledged before, or is to come again.
    if let Some(lock) = connection.features.messages.acknowledge(packet_id) {
        connection.session.settle(lock, Settlement::Complete);
    }
}
