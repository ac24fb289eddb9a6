use std::thread;
use std::time::Duration;

use super::support::{Replica, record};

const VIEW_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns a replica that has applied ten entries one by one, and its checksum after each.
fn replica_with_fingerprints() -> (Replica, Vec<u64>) {
    let mut replica = Replica::new();
    let mut fingerprints = Vec::new();
    let mut push_fingerprint =
        |replica: &Replica| fingerprints.push(replica.reader().fingerprint().unwrap());
    replica.create("a");
    push_fingerprint(&replica);
    let epoch = replica.attach("a").epoch;
    push_fingerprint(&replica);
    for number in 1..=8 {
        replica.append(&[record("a", epoch, number, "x")]);
        push_fingerprint(&replica);
    }
    (replica, fingerprints)
}

#[test]
fn a_view_can_be_taken_in_the_middle_of_an_applied_batch() {
    let (source, fingerprints) = replica_with_fingerprints();
    let mut other = Replica::new();
    let reader = other.reader();
    let index_waiters = other.reader();
    let waiter = thread::spawn(move || reader.fingerprint_at(5, VIEW_TIMEOUT).unwrap());
    while !index_waiters.shared.index_waiters.is_awaited() {
        thread::yield_now();
    }
    let outcomes = other.partition.apply_entries(source.log.clone()).unwrap();
    assert_eq!(outcomes.len(), source.log.len());
    assert_eq!(waiter.join().unwrap(), Some(fingerprints[5]));
    other.assert_equals(&source);
}

#[test]
fn a_view_is_available_only_for_the_last_applied_entry() {
    let (replica, fingerprints) = replica_with_fingerprints();
    let reader = replica.reader();
    assert_eq!(
        reader.fingerprint_at(9, VIEW_TIMEOUT).unwrap(),
        Some(fingerprints[9])
    );
    assert_eq!(reader.fingerprint_at(8, VIEW_TIMEOUT).unwrap(), None);
    let timeout = Duration::from_millis(1);
    assert_eq!(reader.fingerprint_at(10, timeout).unwrap(), None);
}
