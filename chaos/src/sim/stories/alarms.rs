//! Alarms for a silent device, while leaders crash.

use roost_actors::HubClient;
use roost_model::Event;
use roost_model::document::AlarmRule;
use roost_model::event::EventKind;
use tokio::time::sleep;

use super::*;

/// Waits until the device has at least `count` alarm events, and returns the `opType` of each, oldest first.
async fn operations(hub: HubClient, count: usize) -> Vec<String> {
    loop {
        let mut query = hub.history_queries(&device()).await.unwrap().remove(0);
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
    let client = hub.clone();
    command(&mut world, edge.0, |_| async move {
        let created = client.put_alarm_rule("r", AlarmRule::MIN_SILENT_FOR, "", false);
        created.await.unwrap();
    });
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
