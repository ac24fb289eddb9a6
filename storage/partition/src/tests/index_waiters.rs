use std::thread;
use std::time::Duration;

use super::support::{Replica, record};

const VIEW_TIMEOUT: Duration = Duration::from_secs(30);

/// Returns a replica that has applied ten entries one by one, and its checksum after each.
fn step_by_step() -> (Replica, Vec<u64>) {
    let mut replica = Replica::new();
    let mut prints = Vec::new();
    let mut note = |replica: &Replica| prints.push(replica.reader().fingerprint().unwrap());
    replica.create("a");
    note(&replica);
    let epoch = replica.attach("a").epoch;
    note(&replica);
    for number in 1..=8 {
        replica.append(&[record("a", epoch, number, "x")]);
        note(&replica);
    }
    (replica, prints)
}

#[test]
fn the_rows_are_seen_as_of_an_entry_that_has_others_after_it() {
    let (donor, prints) = step_by_step();
    let mut other = Replica::new();
    let reader = other.reader();
    let index_waiters = other.reader();
    let seen = thread::spawn(move || reader.fingerprint_at(5, VIEW_TIMEOUT).unwrap());
    while !index_waiters.shared.index_waiters.is_awaited() {
        thread::yield_now();
    }
    let answers = other.partition.apply(donor.log.clone()).unwrap();
    assert_eq!(answers.len(), donor.log.len());
    assert_eq!(seen.join().unwrap(), Some(prints[5]));
    other.assert_equals(&donor);
}

#[test]
fn an_entry_is_seen_while_it_is_the_last_one_and_not_afterwards() {
    let (replica, prints) = step_by_step();
    let reader = replica.reader();
    assert_eq!(
        reader.fingerprint_at(9, VIEW_TIMEOUT).unwrap(),
        Some(prints[9])
    );
    assert_eq!(reader.fingerprint_at(8, VIEW_TIMEOUT).unwrap(), None);
    let soon = Duration::from_millis(1);
    assert_eq!(reader.fingerprint_at(10, soon).unwrap(), None);
}
