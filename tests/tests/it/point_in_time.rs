//! Continuous backup and point-in-time restore. The scenarios are in `tests/python/point_in_time.py` and
//! `tests/python/hub_identity.py`.

use std::path::Path;

use roost_harness::roost_binary;

use crate::fixture::scratch;
use crate::sdk::python;

#[tokio::test]
async fn an_archive_restores_any_time_despite_kills_and_a_hung_store() {
    let folder = scratch("it-point-in-time").display().to_string();
    let ca = Path::new(&folder).join("ca.pem");
    let binary = roost_binary().unwrap().display().to_string();
    let arguments = [binary.clone(), binary, folder, "127.0.57.1".to_owned()];
    let output = python::run_with(&ca, "point_in_time.py", &arguments).await;
    let output = output.unwrap_or_else(|error| panic!("{error:#}"));
    assert_eq!(output.lines().last(), Some("ok"), "{output}");
}

#[tokio::test]
async fn restores_and_archives_recognize_a_hub_by_its_id_and_ancestry() {
    let folder = scratch("it-hub-identity").display().to_string();
    let ca = Path::new(&folder).join("ca.pem");
    let binary = roost_binary().unwrap().display().to_string();
    let arguments = [binary, folder, "127.0.82.1".to_owned()];
    let output = python::run_with(&ca, "hub_identity.py", &arguments).await;
    let output = output.unwrap_or_else(|error| panic!("{error:#}"));
    assert_eq!(output.lines().last(), Some("ok"), "{output}");
}

/// The scenarios are in `tests/python/restore_checks.py`.
#[tokio::test]
async fn a_restore_finds_its_time_is_checked_before_the_replay_and_can_be_tried_in_isolation() {
    let folder = scratch("it-restore-checks").display().to_string();
    let ca = Path::new(&folder).join("ca.pem");
    let binary = roost_binary().unwrap().display().to_string();
    let arguments = [binary, folder, "127.0.85.21".to_owned()];
    let output = python::run_with(&ca, "restore_checks.py", &arguments).await;
    let output = output.unwrap_or_else(|error| panic!("{error:#}"));
    assert_eq!(output.lines().last(), Some("ok"), "{output}");
}
