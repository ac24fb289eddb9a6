//! Alarms for a silent device and for its values, while leaders crash.

use roost_actors::HubClient;
use roost_model::alarm::Severity;
use roost_model::document::{AlarmRule, AlarmRuleSpec, AlarmTrigger, ValueTrigger};
use roost_model::event::EventKind;
use roost_model::{Event, Precondition, Timestamp};
use roost_service::HistoryRange;
use roost_service::prelude::*;
use tokio::time::sleep;

use super::*;

/// Waits until the device has at least `count` alarm events, and returns the `opType` of each, oldest first.
async fn operations(hub: HubClient, count: usize) -> Vec<String> {
    loop {
        let mut query = hub
            .history_queries(
                &device(),
                HistoryRange {
                    times: Timestamp::NEVER..Timestamp::MAX,
                    handover: Timestamp::NEVER,
                },
            )
            .await
            .unwrap()
            .remove(0);
        query.sources = vec![EventKind::DeviceAlarm.name().to_owned()];
        query.newest_first = false;
        let (events, _) = hub.history_page(&query, 100, None).await.unwrap();
        if events.len() >= count {
            return events
                .iter()
                .flat_map(|stored| stored.record.event().unwrap().properties)
                .filter_map(|(name, value)| value.filter(|_| name == "opType"))
                .collect();
        }
        sleep(Duration::from_millis(500)).await;
    }
}

/// Saves a rule that gives every device the shortest allowed silence.
async fn save_silence_rule(hub: HubClient) {
    let spec = AlarmRuleSpec {
        options: Default::default(),
        trigger: AlarmTrigger::Silence(AlarmRule::MIN_SILENT_FOR),
        target_condition: String::new(),
        severity: Severity::default(),
    };
    let saved = hub.save_alarm_rule("r", &spec, false, Precondition::None);
    Box::pin(saved).await.unwrap();
}

/// Sends `count` messages, one each second.
async fn send(session: Arc<Session>, count: u64) {
    for number in 0..count {
        let event = Event {
            body: number.to_string().into(),
            ..Event::default()
        };
        session.send(event).await.unwrap().await.unwrap();
        sleep(Duration::from_secs(1)).await;
    }
}

#[test]
fn alarms_alternate_across_crashes_and_none_is_raised_for_a_device_that_sends() {
    let _in_place = InPlace::enter();
    let (mut world, leader, edge, session) = connected(1, "alarms");
    let session = Arc::new(session);
    let hub = world.nodes[&edge].services().unwrap().system.hub();
    command(&mut world, edge.0, |_| save_silence_rule(hub.clone()));
    let mut expected = Vec::new();
    for _ in 0..2 {
        // No alarm is open at the first crash, and one is open at the second.
        world.crash(leader, Loss::Unsynced).unwrap();
        world.start(leader).unwrap();
        command(&mut world, edge.0, |_| send(Arc::clone(&session), 15));
        if !expected.is_empty() {
            expected.push("alarmCleared");
        }
        let found = command(&mut world, edge.0, |_| operations(hub.clone(), 0));
        assert_eq!(found, expected);

        expected.push("alarmRaised");
        let found = command(&mut world, edge.0, |_| {
            operations(hub.clone(), expected.len())
        });
        assert_eq!(found, expected);
    }
}

/// Sends `count` values. Each pair raises an alarm with a value of its own, and clears it.
async fn flap(session: Arc<Session>, count: u64) {
    for number in 0..count {
        let value = if number % 2 == 0 {
            100 + number
        } else {
            number
        };
        let event = Event {
            body: value.to_string().into(),
            ..Event::default()
        };
        session.send(event).await.unwrap().await.unwrap();
        sleep(Duration::from_millis(200)).await;
    }
}

/// The invariant: every acknowledged message takes effect exactly once and in order, whichever leader evaluates it.
#[test]
fn each_value_raises_or_clears_exactly_once_while_leaders_crash() {
    const MESSAGES: u64 = 81;
    let _in_place = InPlace::enter();
    let (mut world, leader, edge, session) = connected(1, "value-alarms");
    let hub = world.nodes[&edge].services().unwrap().system.hub();
    let client = hub.clone();
    command(&mut world, edge.0, |_| async move {
        let spec = AlarmRuleSpec {
            options: Default::default(),
            trigger: AlarmTrigger::Value(ValueTrigger {
                raise_when: "$body > 99".to_owned(),
                ..ValueTrigger::default()
            }),
            target_condition: String::new(),
            severity: Severity::Critical,
        };
        let saved = client.save_alarm_rule("r", &spec, false, Precondition::None);
        Box::pin(saved).await.unwrap();
    });
    advance_time(&mut world, 1_000);
    let session = Arc::new(session);
    let sent = done(&world.nodes[&edge], flap(Arc::clone(&session), MESSAGES));
    // The crashes come at different moments between a message and its evaluation.
    let other = (1..=NODES)
        .map(NodeId)
        .find(|node| ![leader, edge].contains(node));
    for (node, delay) in [(leader, 2_010), (other.unwrap(), 4_030), (leader, 4_070)] {
        advance_time(&mut world, delay);
        world.crash(node, Loss::Unsynced).unwrap();
        world.start(node).unwrap();
    }
    assert!(world.run_until(LIMIT, |_| sent.lock().is_some()).unwrap());

    let expected = ["alarmRaised", "alarmCleared"].into_iter().cycle();
    let expected = Vec::from_iter(expected.take(MESSAGES as usize));
    let found = command(&mut world, edge.0, |_| {
        operations(hub.clone(), expected.len())
    });
    assert_eq!(found, expected);
    let (acknowledged, past) = command(&mut world, edge.0, |_| async move {
        let id = device().device;
        let acknowledged =
            Box::pin(hub.acknowledge_alarm(&id, "r", ("operator", None), None)).await;
        let history = Box::pin(hub.alarm_history(None, (Some(&id), ""), None, None, 100)).await;
        (acknowledged.unwrap(), history.unwrap().0)
    });
    let alarms = past
        .iter()
        .rev()
        .map(|past| &past.alarm)
        .chain([&acknowledged]);
    let values = alarms.map(|alarm| alarm.to_json(None)["values"]["$body"].as_u64().unwrap());
    assert_eq!(
        Vec::from_iter(values),
        Vec::from_iter((100..100 + MESSAGES).step_by(2))
    );
    assert_eq!(acknowledged.acknowledgement.unwrap().by, "operator");
}

#[test]
fn a_device_that_sent_while_all_clocks_were_ahead_gets_its_alarm_after_their_correction() {
    let _in_place = InPlace::enter();
    let conditions = Conditions {
        clocks_together: true,
        ..Conditions::defaults()
    };
    let world = unstarted((1..=NODES).collect(), conditions, 1, "corrected-clock");
    let (mut world, workload) = with_devices(started(world), 1);
    let slot = workload.attach(&world.nodes[&NodeId(1)], 0);
    assert!(world.run_until(LIMIT, |_| slot.lock().is_some()).unwrap());
    let session = Arc::new(slot.lock().take().unwrap());
    let hub = world.nodes[&NodeId(1)].services().unwrap().system.hub();
    let set_clocks = |world: &mut World, minutes: i64| {
        world
            .nodes
            .values()
            .for_each(|node| node.clock().set_ahead(minutes * 60_000));
        advance_time(world, 5_000);
    };
    set_clocks(&mut world, 30);
    command(&mut world, 1, |_| send(Arc::clone(&session), 1));
    command(&mut world, 1, |_| save_silence_rule(hub.clone()));
    set_clocks(&mut world, 0);
    let mut expected = Vec::new();
    for operation in ["alarmRaised", "alarmCleared", "alarmRaised"] {
        if operation == "alarmCleared" {
            command(&mut world, 1, |_| send(Arc::clone(&session), 1));
        }
        expected.push(operation);
        let found = command(&mut world, 1, |_| operations(hub.clone(), expected.len()));
        assert_eq!(found, expected);
    }
}
