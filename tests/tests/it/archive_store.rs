//! An archive in an unreliable store. The scenarios are in `tests/python/archive_store.py`.

use std::path::Path;

use roost_harness::roost_binary;

use crate::fixture::scratch;
use crate::sdk::python;

async fn run_stories(name: &str, address: &str, chosen: &[&str]) -> String {
    let folder = scratch(name).display().to_string();
    let ca = Path::new(&folder).join("ca.pem");
    let binary = roost_binary().unwrap().display().to_string();
    let mut arguments = vec![binary, folder, address.to_owned()];
    arguments.extend(chosen.iter().map(|&story| story.to_owned()));
    let output = python::run_with(&ca, "archive_store.py", &arguments).await;
    let output = output.unwrap_or_else(|error| panic!("{error:#}"));
    assert_eq!(output.lines().last(), Some("ok"), "{output}");
    output
}

#[tokio::test]
async fn an_archive_survives_failed_requests_expired_keys_damaged_bases_and_a_wrong_keep() {
    run_stories("it-archive-store", "127.0.84.31", &[]).await;
}

#[tokio::test]
#[ignore = "a benchmark: it needs MinIO, and records segments for half an hour"]
async fn the_segments_of_a_day_are_replayed() {
    let chosen = ["the_segments_of_a_day_are_replayed"];
    print!(
        "{}",
        run_stories("it-archive-day", "127.0.84.41", &chosen).await
    );
}
