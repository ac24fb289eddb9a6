//! Simulated clusters: the same seed is the same run, and no seed breaks a promise.

use std::process::{Command, Output};

/// Simulates one seed in a process of its own.
fn simulate(seed: u64, seconds: u64) -> Output {
    simulate_with(seed, seconds, &[])
}

fn simulate_with(seed: u64, seconds: u64, options: &[&str]) -> Output {
    Command::new(env!("CARGO_BIN_EXE_roost-sim"))
        .args(["--seed", &seed.to_string()])
        .args(["--seconds", &seconds.to_string()])
        .args(options)
        .output()
        .expect("this crate's binary starts")
}

fn assert_success(seed: u64, output: &Output) {
    let history = String::from_utf8_lossy(&output.stdout);
    let tail: Vec<&str> = history.lines().rev().take(40).collect();
    assert!(
        output.status.success(),
        "seed {seed}: {}\nthe end of its history, backwards:\n{}\n{}",
        output.status,
        tail.join("\n"),
        String::from_utf8_lossy(&output.stderr)
    );
}

/// Panics with the first line in which the histories differ.
fn assert_same_history(one: &[u8], other: &[u8]) {
    let [first, second] = [one, other].map(String::from_utf8_lossy);
    for (index, (one, other)) in first.lines().zip(second.lines()).enumerate() {
        assert_eq!(one, other, "two runs differ in line {}", index + 1);
    }
    assert!(one == other, "two runs differ in length or encoding");
}

#[test]
fn the_same_seed_gives_the_same_history_byte_for_byte() {
    let one = simulate(7, 10);
    let other = simulate(7, 10);
    assert_success(7, &one);
    let end = String::from_utf8_lossy(&one.stdout);
    assert!(end.lines().count() > 1_000, "hardly anything happened");
    assert_same_history(&one.stdout, &other.stdout);
    assert!(
        one.stdout != simulate(8, 10).stdout,
        "seeds make no difference"
    );
}

#[test]
fn a_run_that_deletes_and_recreates_a_hub_is_deterministic() {
    let mut runs = (20..120).map(|seed| (seed, simulate(seed, 3)));
    let (seed, one) = runs
        .find(|(_, run)| String::from_utf8_lossy(&run.stdout).contains("[hub 2] created"))
        .expect("a seed that creates a hub again");
    assert_success(seed, &one);
    assert_same_history(&one.stdout, &simulate(seed, 3).stdout);
}

#[test]
fn no_seed_breaks_a_promise() {
    for seed in 100..102 {
        assert_success(seed, &simulate(seed, 10));
    }
}

/// Checks a run with planned failovers in both directions, and returns its history.
fn check_planned_failovers(seed: u64) -> Vec<u8> {
    let run = simulate_with(seed, 8, &["--failover", "planned"]);
    assert_success(seed, &run);
    let history = String::from_utf8_lossy(&run.stdout);
    for site in ["A", "B"] {
        let promoted = format!("[site {site}] end of the failover");
        assert!(history.contains(&promoted), "seed {seed}: no {promoted}");
    }
    run.stdout
}

#[test]
fn planned_failovers_break_no_promise_and_are_deterministic() {
    assert_same_history(&check_planned_failovers(1), &check_planned_failovers(1));
}

#[test]
fn a_forced_failover_keeps_the_writes_that_it_promises() {
    assert_success(1, &simulate_with(1, 3, &["--failover", "forced"]));
}

#[test]
#[ignore = "repeats the other tests with more seeds; `make chaos` runs it"]
fn further_seeds_break_no_promise() {
    for seed in 102..108 {
        assert_success(seed, &simulate(seed, 10));
    }
    for seed in [2, 3] {
        check_planned_failovers(seed);
    }
    assert_success(2, &simulate_with(2, 3, &["--failover", "forced"]));
}
