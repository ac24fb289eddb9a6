use std::cell::{Cell, RefCell};
use std::collections::HashSet;

use roost_actors::sink::SinkError;
use roost_model::routing::{FailureKind, Subject as _};
use tokio::sync::Semaphore;
use tokio::time::sleep;

use super::*;
use crate::tests::message;

const DELAY: Duration = Duration::from_millis(100);

/// A receiver that works on some requests at a time, and checks the order of each device's messages.
struct Receiver {
    workers: Semaphore,
    verdict: fn(&[usize]) -> Verdict,
    busy: RefCell<HashSet<String>>,
    last: RefCell<HashMap<String, usize>>,
    running: Cell<usize>,
    most_running: Cell<usize>,
}

impl Receiver {
    fn new(workers: usize, verdict: fn(&[usize]) -> Verdict) -> Self {
        Self {
            workers: Semaphore::new(workers),
            verdict,
            busy: RefCell::default(),
            last: RefCell::default(),
            running: Cell::new(0),
            most_running: Cell::new(0),
        }
    }

    async fn receive(&self, batch: Vec<(String, usize)>) -> Verdict {
        let devices = HashSet::<_>::from_iter(batch.iter().map(|it| it.0.clone()));
        assert!(self.busy.borrow().is_disjoint(&devices));
        self.busy.borrow_mut().extend(devices.clone());
        self.running.update(|it| it + 1);
        self.most_running.update(|it| it.max(self.running.get()));
        let worker = self.workers.acquire().await;
        sleep(DELAY).await;
        drop(worker);
        self.running.update(|it| it - 1);
        self.busy.borrow_mut().retain(|it| !devices.contains(it));
        let verdict = (self.verdict)(&Vec::from_iter(batch.iter().map(|it| it.1)));
        for (device, number) in batch.into_iter().filter(|_| verdict == Verdict::Accepted) {
            assert!(self.last.borrow_mut().insert(device, number) < Some(number));
        }
        verdict
    }

    /// Sends like a route worker, until the first failure. Returns the verdicts of each call, without the unsent ones.
    async fn drain(
        &self,
        mut requests: Requests,
        count: usize,
        devices: usize,
    ) -> Vec<Vec<(usize, Verdict)>> {
        let number = |it: &RoutedMessage| {
            it.application_property("n")
                .unwrap()
                .parse::<usize>()
                .unwrap()
        };
        let mut pending = Vec::from_iter(
            (0..count)
                .map(|it| message(&format!("d{}", it % devices), &[("n", &it.to_string())], "")),
        );
        let mut calls = Vec::<Vec<(usize, Verdict)>>::new();
        while !pending.is_empty()
            && !calls
                .iter()
                .flatten()
                .any(|it| matches!(it.1, Verdict::Failed(_)))
        {
            let post = |batch: &[&RoutedMessage]| {
                self.receive(Vec::from_iter(
                    batch.iter().map(|it| (it.sender.to_string(), number(it))),
                ))
            };
            let (mut verdicts, mut settled) =
                (requests.send(&pending, post).await.into_iter(), Vec::new());
            pending.retain(|it| match verdicts.next() {
                None | Some(Verdict::Unsent) => true,
                Some(verdict) => {
                    settled.push((number(it), verdict));
                    false
                }
            });
            calls.push(settled);
        }
        calls
    }
}

fn refuse_if(is_refused: bool) -> Verdict {
    if is_refused {
        Verdict::Refused(String::new(), None)
    } else {
        Verdict::Accepted
    }
}

#[tokio::test(start_paused = true)]
async fn the_concurrency_follows_the_receiver_up_to_the_limit_and_keeps_each_devices_order() {
    for (workers, batch_size, limit, devices, expected) in [
        (1000, 1, 128, 500, 128),
        (1000, 7, 128, 500, 128),
        (1000, 1, 3, 500, 3),
        (1000, 7, 128, 5, 5),
        (1, 1, 128, 500, 16),
        (20, 1, 128, 500, 32),
    ] {
        let receiver = Receiver::new(workers, |_| Verdict::Accepted);
        let calls = receiver
            .drain(
                Requests::new(batch_size, limit),
                3000 * batch_size.min(2),
                devices,
            )
            .await;
        assert_eq!(calls.concat().len(), 3000 * batch_size.min(2));
        assert_eq!(
            receiver.most_running.get(),
            expected,
            "{workers} workers, batches of {batch_size}"
        );
    }
}

#[test]
fn the_concurrency_falls_if_many_connections_are_delayed_but_not_for_a_few_slow_responses() {
    for (slow, expected) in [(2, 128), (20, MIN_CONCURRENCY)] {
        let mut requests = Requests::new(1, 128);
        requests.adapt(true, vec![DELAY; 100]);
        for _ in 0..5 {
            requests.adapt(
                true,
                [vec![DELAY; 100 - slow], vec![11 * DELAY; slow]].concat(),
            );
        }
        assert_eq!(requests.concurrency, expected);
    }
}

#[tokio::test(start_paused = true)]
async fn only_the_bad_messages_of_concurrent_batches_are_refused() {
    let receiver = Receiver::new(1000, |batch| {
        refuse_if(batch.iter().any(|it| it % 700 == 5))
    });
    let mut settled = receiver
        .drain(Requests::new(10, 128), 2000, 50)
        .await
        .concat();
    settled.retain(|it| it.1 != Verdict::Accepted);
    settled.sort_by_key(|it| it.0);
    assert_eq!(
        Vec::from_iter(settled.iter().map(|it| it.0)),
        [5, 705, 1405]
    );
}

#[tokio::test(start_paused = true)]
async fn a_receiver_that_begins_to_refuse_everything_has_no_success_beside_a_refusal() {
    let receiver = Receiver::new(1000, |batch| refuse_if(batch[0] >= 700));
    let calls = receiver.drain(Requests::new(1, 128), 1000, 500).await;
    assert!(
        calls
            .iter()
            .all(|call| call.iter().all(|it| it.1 == call[0].1))
    );
}

#[tokio::test(start_paused = true)]
async fn no_message_follows_a_failed_one_of_its_device() {
    let receiver = Receiver::new(1000, |batch| match batch {
        [102] => Verdict::Failed(SinkError::new(FailureKind::Throttled, "busy")),
        _ => Verdict::Accepted,
    });
    receiver.drain(Requests::new(1, 128), 1000, 10).await;
    assert_eq!(receiver.last.borrow()["d2"], 92);
}
