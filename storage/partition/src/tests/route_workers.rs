//! The rows of route workers.

use roost_model::routing::{RouteWorkerId, RouteWorkerRecord, Seal, SetAside};
use roost_model::{ETag, SequenceNumber, Timestamp};

use super::support::Replica;
use crate::{DeleteRouteWorker, SaveRouteDeadLetters, SaveRouteWorker, StoredRouteWorker};

fn worker(id: u64, next: u64, sealed_up_to: Option<u64>) -> StoredRouteWorker {
    let seal = sealed_up_to.map(|end| Seal {
        first: SequenceNumber(next),
        first_enqueued_at: Timestamp(1),
        end: SequenceNumber(end),
    });
    StoredRouteWorker {
        id: RouteWorkerId(id),
        routing: ETag(1),
        record: RouteWorkerRecord {
            next: SequenceNumber(next),
            seal,
            ..RouteWorkerRecord::default()
        },
    }
}

#[test]
fn a_stale_save_reverts_neither_the_offset_nor_the_sealed_event_range() {
    let mut replica = Replica::new();
    let steps = [
        (worker(1, 5, None), worker(1, 5, None)),
        (worker(1, 5, Some(9)), worker(1, 5, Some(9))),
        (worker(1, 5, None), worker(1, 5, Some(9))),
        (worker(1, 9, None), worker(1, 9, None)),
        (worker(1, 5, Some(9)), worker(1, 9, None)),
    ];
    for (saved, stored) in steps {
        replica.run(SaveRouteWorker(saved));
        assert_eq!(replica.reader().route_workers().unwrap(), [stored]);
    }
    replica.run(SaveRouteWorker(worker(2, 0, None)));
    replica.run(DeleteRouteWorker(RouteWorkerId(1)));
    assert_eq!(
        replica.reader().route_workers().unwrap(),
        [worker(2, 0, None)]
    );
}

#[test]
fn dead_letters_are_kept_until_they_or_their_route_worker_are_deleted() {
    let mut replica = Replica::new();
    let letter = |number| SetAside {
        sequence: SequenceNumber(number),
        at: Timestamp(1),
        reason: "no".into(),
    };
    let save = |id, added: &[u64], removed: &[u64]| SaveRouteDeadLetters {
        worker: RouteWorkerId(id),
        added: added.iter().copied().map(letter).collect(),
        removed: removed.iter().copied().map(SequenceNumber).collect(),
    };
    let listed = |replica: &Replica, id, from| {
        let range = SequenceNumber(from)..SequenceNumber(u64::MAX);
        replica
            .reader()
            .route_dead_letters(RouteWorkerId(id), range, 2)
            .unwrap()
    };
    replica.run(save(1, &[3, 4, 5, 300], &[]));
    replica.run(save(2, &[4], &[]));
    replica.run(save(1, &[], &[4]));
    assert_eq!(listed(&replica, 1, 0), [3, 5].map(letter));
    assert_eq!(listed(&replica, 1, 6), [letter(300)]);
    replica.run(DeleteRouteWorker(RouteWorkerId(1)));
    assert_eq!(
        (listed(&replica, 1, 0), listed(&replica, 2, 0)),
        (vec![], vec![letter(4)])
    );
}
