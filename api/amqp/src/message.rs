//! Converts between the hub's messages and those of AMQP.
//!
//! | here | in AMQP |
//! |---|---|
//! | body | data sections |
//! | application's properties | application-properties |
//! | system properties | properties, and message annotations for those without a standard field |
//!
//! Source: azure-iot-sdk-node, `common/transport/amqp/src/amqp_message.ts`.

mod batch;
mod command;
mod content;
mod devicebound;
mod event;
mod sections;
mod service_queue;

pub(crate) use batch::decode_events;
pub(crate) use command::{Recipient, decode_command};
pub(crate) use content::text;
pub(crate) use devicebound::encode_devicebound;
pub(crate) use event::{ReaderInfo, event, last_sequence, reader_info};
pub(crate) use service_queue::{encode_feedback, encode_file_notification};
