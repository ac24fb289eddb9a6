//! The reference pages that are generated from the program.

mod commands;
mod node_settings;

use std::os::unix::process::CommandExt as _;
use std::process::Command;

use roost_harness::roost_binary;

use crate::house::tree;

const UPDATE: &str = "ROOST_UPDATE=1 make it T=manual::";

#[test]
fn the_page_of_commands_is_the_programs_help() {
    assert_current("docs/reference/commands.md", &commands::page());
}

#[test]
fn the_page_of_node_settings_has_the_programs_keys_and_defaults() {
    assert_current("docs/reference/node-settings.md", &node_settings::page());
}

fn assert_current(page: &str, text: &str) {
    let text = format!("<!-- Generated from the program by `{UPDATE}`. Do not edit. -->\n\n{text}");
    let path = tree::root().join(page);
    if std::env::var_os("ROOST_UPDATE").is_some() {
        std::fs::write(&path, &text).unwrap();
    }
    let committed = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        committed == text,
        "{page} is out of date; write it with: {UPDATE}"
    );
}

/// Runs `roost` with an empty environment and returns its output.
fn roost(arguments: &[&str]) -> String {
    let mut command = Command::new(roost_binary().unwrap());
    let output = command
        .arg0("roost")
        .args(arguments)
        .env_clear()
        .output()
        .unwrap();
    assert!(output.status.success(), "{arguments:?}: {output:?}");
    String::from_utf8(output.stdout).unwrap()
}
