//! The frames of a well-behaved client.

use bytes::Bytes;
use roost_amqp::codec::message::{Body, Message, MessageId, Properties};
use roost_amqp::codec::performative::{Attach, Begin, Flow, Open, Transfer};
use roost_amqp::codec::terminus::{Source, Target, TargetArchetype};
use roost_amqp::codec::{Encode as _, Map, Role, SenderSettleMode, SequenceNo, Value};

/// The incoming and outgoing session window, in transfer frames.
const WINDOW: u32 = 1 << 30;

/// Returns a minimal valid `open`.
pub fn open() -> Open {
    Open {
        container_id: "peer".to_owned(),
        hostname: None,
        max_frame_size: 65_536,
        channel_max: u16::MAX,
        idle_time_out: None,
        outgoing_locales: Default::default(),
        incoming_locales: Default::default(),
        offered_capabilities: Default::default(),
        desired_capabilities: Default::default(),
        properties: None,
    }
}

/// Returns a `begin` with effectively unlimited windows.
pub fn begin() -> Begin {
    Begin {
        remote_channel: None,
        next_outgoing_id: SequenceNo(0),
        incoming_window: WINDOW,
        outgoing_window: WINDOW,
        handle_max: u32::MAX,
        offered_capabilities: Default::default(),
        desired_capabilities: Default::default(),
        properties: None,
    }
}

/// Returns an `attach` for a link that sends to or receives from `address`.
pub fn attach(handle: u32, role: Role, address: &str) -> Attach {
    let own = format!("{address} {handle}");
    let (source, target) = match role {
        Role::Sender => (own.as_str(), address),
        Role::Receiver => (address, own.as_str()),
    };
    Attach {
        name: format!("link-{handle}"),
        handle,
        role,
        snd_settle_mode: SenderSettleMode::Mixed,
        rcv_settle_mode: Default::default(),
        source: Some(Source::at(source)),
        target: Some(TargetArchetype::Target(Target::at(target))),
        unsettled: None,
        incomplete_unsettled: false,
        initial_delivery_count: (role == Role::Sender).then_some(SequenceNo(0)),
        max_message_size: None,
        offered_capabilities: Default::default(),
        desired_capabilities: Default::default(),
        properties: None,
    }
}

/// Returns a `flow` that grants `credit` after `delivery_count` deliveries.
pub fn credit(handle: u32, delivery_count: u32, credit: u32) -> Flow {
    Flow {
        next_incoming_id: Some(SequenceNo(0)),
        incoming_window: WINDOW,
        next_outgoing_id: SequenceNo(0),
        outgoing_window: WINDOW,
        handle: Some(handle),
        delivery_count: Some(SequenceNo(delivery_count)),
        link_credit: Some(credit),
        available: None,
        drain: false,
        echo: false,
        properties: None,
    }
}

/// Returns an unsettled single-frame `transfer`.
pub fn transfer(handle: u32, delivery: u32) -> Transfer {
    Transfer {
        handle,
        delivery_id: Some(SequenceNo(delivery)),
        delivery_tag: Some(Bytes::copy_from_slice(&delivery.to_be_bytes())),
        message_format: Some(0),
        settled: Some(false),
        more: false,
        rcv_settle_mode: None,
        state: None,
        resume: false,
        aborted: false,
        batchable: false,
    }
}

/// Returns a `$cbs` put-token request.
pub fn put_token(id: u64, token: &str) -> Bytes {
    let message = Message {
        properties: Some(Properties {
            message_id: Some(MessageId::Ulong(id)),
            ..Properties::default()
        }),
        application_properties: Some(
            Map::new()
                .string("operation", "put-token")
                .string("type", "servicebus.windows.net:sastoken"),
        ),
        body: Body::value(&Value::from(token)),
        ..Message::default()
    };
    message.to_bytes()
}
