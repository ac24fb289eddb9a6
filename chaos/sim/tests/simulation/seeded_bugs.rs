//! The simulation's checks find bugs that are put in on purpose.

use std::collections::BTreeSet;
use std::process::Command;

use parking_lot::Mutex;
use roost_engine::{SeededBug, SeededSiteBug};
use roost_harness::publish;

/// Seeds that are tried before a bug counts as not found.
const SEEDS: u64 = 100;

/// A substring of the violation that is reported when a cluster does not recover.
const NOT_HEALED: &str = "after every fault was removed";

/// The seeds and options that some test runs without a bug. A run is deterministic, so once is enough.
static CONTROL_RUNS: Mutex<BTreeSet<(u64, String)>> = Mutex::new(BTreeSet::new());

/// The violations that a run of this seed reports.
fn broken(seed: u64, options: &[&str], bug: Option<&str>) -> Vec<String> {
    let mut command = Command::new(env!("CARGO_BIN_EXE_roost-sim"));
    command.args(["--seed", &seed.to_string()]).args(options);
    if let Some(bug) = bug {
        command.args(["--bug", bug]);
    }
    let output = command.output().expect("this crate's binary starts");
    let history = String::from_utf8_lossy(&output.stdout);
    let broken = history
        .lines()
        .filter_map(|line| line.strip_prefix("BROKEN "));
    broken.map(str::to_owned).collect()
}

/// Asserts that some seed reports a violation containing `promise` with the bug, and no violation without it.
///
/// `first_seed` found the bug last time and is tried first. A change to the hub or the simulation can invalidate it; the
/// test then searches the other seeds and prints the replacement.
fn assert_found(bug: SeededBug, first_seed: u64, promise: &str) {
    assert_found_with(&[], bug.name(), first_seed, promise);
}

/// Like [`assert_found`], with further options of the simulation.
fn assert_found_with(options: &[&str], name: &str, first_seed: u64, promise: &str) {
    let others = (1..=SEEDS).filter(|seed| *seed != first_seed);
    let found = std::iter::once(first_seed).chain(others).find_map(|seed| {
        let mut broken = broken(seed, options, Some(name)).into_iter();
        Some((seed, broken.find(|violation| violation.contains(promise))?))
    });
    let Some((seed, violation)) = found else {
        panic!("no seed of {SEEDS} with {name} breaks the promise \"{promise}\"");
    };
    println!("{name}: seed {seed}: {violation}");
    if seed != first_seed {
        publish(&format!(
            "{name}: change the first seed in {} from {first_seed} to {seed}",
            file!()
        ));
    }
    if !CONTROL_RUNS.lock().insert((seed, options.join(" "))) {
        return;
    }
    assert_eq!(
        broken(seed, options, None),
        [""; 0],
        "seed {seed} breaks promises without {name}, too"
    );
}

#[test]
fn an_acknowledgement_before_the_fsync_is_found() {
    let promise = "replicas do not reach the same position";
    assert_found(SeededBug::AckBeforeFsync, 13, promise);
}

#[test]
fn a_proposal_that_is_not_bound_to_its_term_is_found() {
    let promise = "proposals for a stale term are rejected";
    assert_found(SeededBug::UnfencedProposal, 1, promise);
}

#[test]
fn a_session_that_goes_on_after_it_was_replaced_is_found() {
    let promise = "the newest session of a device is the only one";
    assert_found(SeededBug::UnfencedSession, 1, promise);
}

#[test]
fn a_read_at_a_leader_that_no_longer_leads_is_found() {
    assert_found(SeededBug::StaleRead, 2, "registers are linearizable");
}

#[test]
fn a_log_that_is_truncated_too_early_is_found() {
    assert_found(SeededBug::LostPurgeBound, 3, NOT_HEALED);
}

#[test]
fn an_event_that_is_stored_twice_is_found() {
    assert_found(
        SeededBug::SkippedDedup,
        4,
        "acknowledged events are stored exactly once",
    );
}

#[test]
fn a_message_that_is_delivered_after_it_was_completed_is_found() {
    assert_found(SeededBug::DoubleDelivery, 1, "messages are delivered");
}

#[test]
fn a_hub_that_uses_its_leaders_clock_is_found() {
    assert_found(
        SeededBug::OwnClock,
        1,
        "cluster time is correct while most clocks are",
    );
}

#[test]
fn a_write_after_the_seal_of_a_failover_is_found() {
    assert_found_with(
        &["--failover", "planned", "--seconds", "2"],
        SeededSiteBug::UnsealedFailover.name(),
        1,
        "both sites hold the same data",
    );
}
