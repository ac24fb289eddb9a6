mod model;

use std::sync::Arc;

use super::*;

fn message(qos: u8) -> Outgoing {
    let content = Content::Direct(Arc::default());
    Outgoing::new(content, Some(Location::Queue(0)), qos)
}

fn send(window: &mut Window, qos: u8) -> NonZeroU16 {
    window.admit(message(qos), 0).unwrap().packet_id.unwrap()
}

fn resume(before: &Window) -> Window {
    let mut window = Window::default();
    for kept in before.to_kept() {
        window.resume(kept, Some(Content::Direct(Arc::default())));
    }
    window
}

#[test]
fn qos_2_packets_wait_for_the_session_save_and_keep_their_order() {
    let mut window = Window::default();
    assert!(window.admit(message(2), 1).is_none());
    assert!(window.admit(message(0), 1).is_none());
    assert!(window.pop_staged(0).is_none());
    let id = window.pop_staged(1).unwrap().packet_id.unwrap();
    assert_eq!(window.pop_staged(1).unwrap().qos, 0);

    window.handle_ack(AckKind::Received, id, 2).unwrap();
    assert!(window.to_kept()[0].is_received);
    assert_eq!(window.required_save(), 2);
    assert_eq!(window.pop_release(1), None);
    assert_eq!(window.pop_release(2), Some(id));
}

#[test]
fn a_resumed_message_keeps_its_packet_identifier() {
    let mut before = Window::default();
    let id = send(&mut before, 1);
    let mut window = resume(&before);
    window.receive_maximum = NonZeroU16::new(2);
    let resumed = window.take_next(&mut VecDeque::new()).unwrap();
    let resent = window.admit(resumed, 0).unwrap();
    assert_eq!((resent.packet_id, resent.is_duplicate), (Some(id), true));
    assert_ne!(send(&mut window, 1), id);
    assert!(!window.has_room());
}

#[test]
fn the_limit_on_qos_2_counts_no_other_messages_and_never_holds_back_qos_0() {
    let mut window = Window {
        qos_2_limit: NonZeroU16::new(1),
        ..Window::default()
    };
    let mut ready = VecDeque::from([1, 1, 2, 0, 1].map(message));
    let mut sent = Vec::new();
    while let Some(outgoing) = window.take_next(&mut ready) {
        sent.push(window.admit(outgoing, 0).unwrap().packet_id);
    }
    assert_eq!(sent.len(), 4);
    for kind in [AckKind::Received, AckKind::Complete] {
        assert!(window.take_next(&mut ready).is_none());
        window.handle_ack(kind, sent[2].unwrap(), 0).unwrap();
    }
    assert!(window.take_next(&mut ready).is_some());
}

#[test]
fn at_the_limit_on_qos_2_each_window_of_messages_takes_one_save() {
    let mut window = Window {
        qos_2_limit: NonZeroU16::new(2),
        ..Window::default()
    };
    let mut ready = VecDeque::from([2; 20].map(message));
    let mut write = |window: &mut Window, saved: u64| {
        while let Some(outgoing) = window.take_next(&mut ready) {
            assert!(window.admit(outgoing, saved + 1).is_none());
        }
        Vec::from_iter(std::iter::from_fn(|| window.pop_staged(saved)?.packet_id))
    };
    assert!(write(&mut window, 0).is_empty());
    for saved in 1..=10 {
        let sent = write(&mut window, saved);
        assert_eq!(sent.len(), 2);
        assert!(window.required_save() <= saved && window.to_kept().len() <= 4);
        for &id in &sent {
            window.handle_ack(AckKind::Received, id, saved + 1).unwrap();
        }
        assert!(write(&mut window, saved).is_empty());
        while let Some(id) = window.pop_release(saved + 1) {
            window.handle_ack(AckKind::Complete, id, saved + 2).unwrap();
        }
    }
}

#[test]
fn only_a_resent_qos_2_message_is_replaced_by_pubrel_when_it_is_discarded() {
    let mut before = Window::default();
    let ids = [1, 2, 2].map(|qos| send(&mut before, qos));
    before.discard(ids[2], 0);
    assert_eq!(before.pop_release(0), None);

    let mut window = resume(&before);
    while let Some(outgoing) = window.take_next(&mut VecDeque::new()) {
        let id = window.admit(outgoing, 0).unwrap().packet_id.unwrap();
        window.discard(id, 0);
    }
    assert_eq!(window.pop_release(0), Some(ids[1]));
    assert_eq!(window.pop_release(0), None);
}

#[test]
fn a_flood_of_unknown_pubrec_packets_takes_bounded_memory_and_leaves_identifiers() {
    let mut window = Window::default();
    for id in (1..=5000).filter_map(NonZeroU16::new) {
        window.handle_ack(AckKind::Received, id, 0).unwrap();
    }
    assert_eq!(window.extra_releases.len(), MAX_EXTRA_RELEASES);
    assert_eq!(window.releases.len(), 2 * MAX_EXTRA_RELEASES);
    assert!(window.has_room() && window.to_kept().is_empty());
    assert_eq!(send(&mut window, 2).get(), 1);
}
