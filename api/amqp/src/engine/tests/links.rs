use super::client::{Client, attach, begin, detach, flow};
use crate::codec::performative::{AmqpError, Attach, End, Performative, condition};
use crate::codec::terminus::{Source, TargetArchetype};
use crate::codec::{Map, ReceiverSettleMode, Role, SenderSettleMode, SequenceNo};
use crate::engine::{Accept, Event, Gone};

fn attach_frames(client: &mut Client) -> Attach {
    let frames = client.frames();
    match frames.into_iter().next() {
        Some((0, Performative::Attach(attach), _)) => *attach,
        other => panic!("{other:?}"),
    }
}

#[test]
fn an_accepted_link_echoes_the_clients_attach() {
    let mut client = Client::running();
    let mut requested = attach(5, Role::Receiver);
    requested.snd_settle_mode = SenderSettleMode::Settled;
    requested.rcv_settle_mode = ReceiverSettleMode::Second;
    client.send_frame(0, &requested);
    let events = client.events();
    let [Event::Attaching(attaching)] = &events[..] else {
        panic!("{events:?}")
    };
    assert_eq!(
        (attaching.name.as_str(), attaching.role),
        ("link 5", Role::Receiver)
    );
    let accept = Accept::as_asked(&mut attaching.clone());
    client.engine.accept(attaching.link, accept).unwrap();
    let response = attach_frames(&mut client);
    assert_eq!((response.name.as_str(), response.handle), ("link 5", 5));
    assert_eq!(response.role, Role::Sender);
    assert_eq!(
        (response.source, response.target),
        (requested.source, requested.target)
    );
    assert_eq!(response.snd_settle_mode, SenderSettleMode::Settled);
    assert_eq!(response.rcv_settle_mode, ReceiverSettleMode::Second);
    assert_eq!(response.initial_delivery_count, Some(SequenceNo(0)));
    assert_eq!(
        response.max_message_size,
        Some(crate::limits::MAX_MESSAGE_SIZE)
    );
}

#[test]
fn the_server_always_settles_first_as_a_receiver() {
    let mut client = Client::running();
    let mut requested = attach(0, Role::Sender);
    requested.rcv_settle_mode = ReceiverSettleMode::Second;
    client.send_frame(0, &requested);
    let Some(Event::Attaching(attaching)) = client.poll() else {
        panic!()
    };
    client
        .engine
        .accept(attaching.link, Accept::default())
        .unwrap();
    let response = attach_frames(&mut client);
    assert_eq!(response.rcv_settle_mode, ReceiverSettleMode::First);
    // The source is empty, because null would refuse the link.
    assert_eq!(response.source, Some(Source::default()));
}

#[test]
fn a_refused_link_is_attached_without_termini_and_detached() {
    let mut client = Client::running();
    client.send_frame(0, &attach(2, Role::Sender));
    let Some(Event::Attaching(attaching)) = client.poll() else {
        panic!()
    };
    let error = AmqpError::new(condition::UNAUTHORIZED_ACCESS, "no");
    client.engine.refuse(attaching.link, error.clone()).unwrap();
    let frames = client.frames();
    let [
        (0, Performative::Attach(attach), _),
        (0, Performative::Detach(detached), _),
    ] = &frames[..]
    else {
        panic!("{frames:?}");
    };
    assert_eq!((&attach.source, &attach.target), (&None, &None));
    assert_eq!((detached.handle, detached.closed), (2, true));
    assert_eq!(detached.error, Some(error));
    // The handle is free once the client has detached too.
    client.send_frame(0, &detach(2));
    assert!(client.events().is_empty());
    client.attached(&super::client::attach(2, Role::Receiver));
}

#[test]
fn transactions_are_refused_without_asking_the_host() {
    let mut client = Client::running();
    let mut requested = attach(0, Role::Sender);
    requested.target = Some(TargetArchetype::Coordinator);
    client.send_frame(0, &requested);
    assert!(client.events().is_empty());
    assert_eq!(
        client.closing_frame(),
        ("detach", "amqp:not-implemented".to_owned())
    );
}

#[test]
fn a_link_detached_while_pending_cannot_be_accepted() {
    let mut client = Client::running();
    client.send_frame(0, &attach(1, Role::Sender));
    client.send_frame(0, &detach(1));
    let events = client.events();
    let [
        Event::Attaching(attaching),
        Event::Detached {
            link,
            closed: true,
            error: None,
        },
    ] = &events[..]
    else {
        panic!("{events:?}");
    };
    assert_eq!(attaching.link, *link);
    assert_eq!(client.engine.accept(*link, Accept::default()), Err(Gone));
    let frames = client.frames();
    let names: Vec<_> = frames
        .iter()
        .map(|(_, performative, _)| performative.name())
        .collect();
    assert_eq!(names, ["attach", "detach"]);
}

#[test]
fn a_stale_link_id_does_not_match_a_reused_handle() {
    let mut client = Client::running();
    let former = client.sender(0, 10);
    client.send_frame(0, &detach(0));
    assert!(matches!(client.events()[..], [Event::Detached { .. }]));
    let link = client.sender(0, 10);
    assert_ne!(former, link);
    assert_eq!(client.engine.grant(former, 5), Err(Gone));
    assert_eq!(client.engine.detach(former, None), Err(Gone));
}

#[test]
fn one_link_name_on_two_sessions_is_two_links() {
    let mut client = Client::running();
    client.send_frame(1, &begin());
    let mut requested = attach(0, Role::Sender);
    requested.name = "TelemetrySenderLink".to_owned();
    client.send_frame(0, &requested);
    client.send_frame(1, &requested);
    let events = client.events();
    let links = events
        .iter()
        .filter(|event| matches!(event, Event::Attaching(_)));
    assert_eq!(links.count(), 2);
}

#[test]
fn a_redirect_carries_the_new_address() {
    let mut client = Client::running();
    let link = client.attached(&attach(0, Role::Receiver));
    let info = Map::new().symbol("hostname", "other").symbol("port", 5671);
    let error = AmqpError::new(condition::LINK_REDIRECT, "elsewhere").with_info(info);
    client.engine.detach(link, Some(error.clone())).unwrap();
    let frames = client.frames();
    let [(0, Performative::Detach(detached), _)] = &frames[..] else {
        panic!("{frames:?}")
    };
    assert_eq!(detached.error, Some(error));
}

#[test]
fn an_oversized_error_drops_its_description_first() {
    let mut client = Client::running();
    let link = client.attached(&attach(0, Role::Receiver));
    let info = Map::new().symbol("hostname", "other");
    let error = AmqpError::new(condition::LINK_REDIRECT, "x".repeat(70_000)).with_info(info);
    client.engine.detach(link, Some(error.clone())).unwrap();
    let frames = client.frames();
    let [(0, Performative::Detach(detached), _)] = &frames[..] else {
        panic!("{frames:?}")
    };
    assert_eq!(
        detached.error,
        Some(AmqpError {
            description: None,
            ..error
        })
    );
}

#[test]
fn ending_a_session_detaches_its_links_and_stray_frames_are_ignored() {
    let mut client = Client::running();
    let link = client.sender(0, 10);
    client.send_frame(0, &End { error: None });
    // pyamqp detaches after the end. Channel 9 has no session.
    client.send_frame(0, &detach(0));
    client.send_frame(9, &flow(0, 0, 10));
    let events = client.events();
    let [
        Event::Detached {
            link: gone,
            closed: false,
            error: None,
        },
        Event::Ended { .. },
    ] = &events[..]
    else {
        panic!("{events:?}");
    };
    assert_eq!(*gone, link);
    assert_eq!(client.closing_frame(), ("end", String::new()));
    client.send_frame(0, &begin());
    assert!(matches!(client.events()[..], [Event::SessionBegun(_)]));
}

#[test]
fn a_session_ended_by_the_host_ignores_frames_in_flight() {
    let mut client = Client::running();
    let link = client.sender(0, 10);
    let Some(session) = client.engine.sessions.get(&0).map(|session| session.id) else {
        panic!()
    };
    client.engine.end(session, None).unwrap();
    client.send_with_payload(0, &super::client::transfer(0, 0), b"on the way");
    client.send_frame(0, &attach(1, Role::Sender));
    assert!(client.events().is_empty());
    assert_eq!(client.engine.grant(link, 1), Err(Gone));
    assert_eq!(client.closing_frame(), ("end", String::new()));
    client.send_frame(0, &End { error: None });
    client.send_frame(0, &begin());
    assert!(matches!(client.events()[..], [Event::SessionBegun(_)]));
}

#[test]
fn the_number_of_links_is_limited() {
    let mut client = Client::running_with(|config| config.max_links = 2);
    client.sender(0, 1);
    client.sender(1, 1);
    client.send_frame(0, &attach(2, Role::Sender));
    assert!(client.events().is_empty());
    assert_eq!(
        client.closing_frame(),
        ("detach", "amqp:resource-limit-exceeded".to_owned())
    );
    client.send_frame(0, &detach(2));
    client.send_frame(0, &detach(1));
    client.events();
    client.frames();
    client.sender(1, 1);
}
