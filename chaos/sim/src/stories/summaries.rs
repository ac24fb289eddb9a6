//! The summaries of a kept measurement, while leaders crash.

use roost_actors::HubClient;
use roost_model::telemetry::{Aggregate, Measurement, ReadingQuery, Source};
use roost_model::{Event, Precondition, Timestamp};
use roost_service::Consent;
use roost_service::prelude::*;
use tokio::time::sleep;

use super::*;

const MESSAGES: u32 = 80;

async fn keep(hub: HubClient) {
    let measurement = Measurement {
        sources: vec![Source::default()],
        ..Measurement::default()
    };
    let keep = Some((Duration::from_hours(24), None));
    let saved = hub.save_measurement(
        "n",
        (&measurement, keep),
        Precondition::None,
        Consent::default(),
    );
    Box::pin(saved).await.unwrap();
}

async fn count(session: Arc<Session>) {
    for number in 1..=MESSAGES {
        let event = Event {
            body: number.to_string().into(),
            ..Event::default()
        };
        session.send(event).await.unwrap().await.unwrap();
        sleep(Duration::from_millis(200)).await;
    }
}

/// Has the leader run a pass, as it does before it erases summaries. No reading is within the range.
async fn summarize(hub: &HubClient) -> bool {
    let nothing = Timestamp::NEVER..Timestamp(1);
    Box::pin(hub.forget_summaries("n", device().device, nothing))
        .await
        .is_ok()
}

/// The invariant: every acknowledged message counts exactly once, wherever a pass is interrupted.
#[test]
fn each_reading_is_summarized_exactly_once_while_leaders_crash() {
    let _in_place = InPlace::enter();
    let (mut world, leader, edge, session) = connected(1, "summaries");
    let hub = world.nodes[&edge].services().unwrap().system.hub();
    command(&mut world, edge.0, |_| keep(hub.clone()));
    let sent = done(&world.nodes[&edge], count(Arc::new(session)));
    let (client, is_sent) = (hub.clone(), Arc::clone(&sent));
    let passes = done(&world.nodes[&edge], async move {
        while is_sent.lock().is_none() || !summarize(&client).await {
            summarize(&client).await;
        }
    });
    let other = (1..=NODES)
        .map(NodeId)
        .find(|node| ![leader, edge].contains(node));
    for (node, delay) in [(leader, 2_003), (other.unwrap(), 4_006), (leader, 4_009)] {
        advance_time(&mut world, delay);
        world.crash(node, Loss::Unsynced).unwrap();
        world.start(node).unwrap();
    }
    assert!(world.run_until(LIMIT, |_| passes.lock().is_some()).unwrap());

    let found = command(&mut world, edge.0, |_| async move {
        let status = Box::pin(hub.summary_status("n")).await.unwrap();
        assert_eq!(status.pending_since, None);
        let start = status.oldest.unwrap().as_secs() / 300 * 300;
        let query = ReadingQuery {
            measurement: hub.measurement("n").unwrap(),
            times: Timestamp::from_secs(start)..Timestamp::MAX,
            ..ReadingQuery::default()
        };
        let report = Box::pin(hub.report(query.clone())).await.unwrap();
        let rows = report.rows(&query, hub.now());
        [Aggregate::Count, Aggregate::Sum].map(|it| rows[0].value(it).unwrap())
    });
    assert_eq!(
        found,
        [MESSAGES, MESSAGES * (MESSAGES + 1) / 2].map(f64::from)
    );
}
