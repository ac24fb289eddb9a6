//! The dashboard in Chromium. The scenarios are in `tests/tests/browser/stories.js`; they start a cluster of their own
//! at 127.0.84.1, because they kill a node. The scenarios of `single_sign_on.js` use a cluster at 127.0.84.11, and
//! those of `other_providers.js` one at 127.0.84.61. Those of `fleet.js` need an empty hub, at 127.0.84.101,
//! and those of `mixed_fleet.js` another, at 127.0.84.111. `edits.js`, `layout.js` and `endpoints.js` use 127.0.84.121,
//! 127.0.84.131 and 127.0.84.141, and `customers.js` uses 127.0.84.151.

use std::path::Path;
use std::process::Command;

use roost_harness::roost_binary;

use crate::fixture::scratch;

/// The folder of the npm packages that `package` lists; they are installed at the first use.
fn node_modules(root: &Path, package: &str) -> String {
    let mut script = Command::new(root.join("scripts/node-env.sh"));
    let output = script.arg(package).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success(), "scripts/node-env.sh: {stderr}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// The interpreter that has the Python SDKs.
fn python() -> String {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../scripts/python-env.sh");
    let output = Command::new(script).output().unwrap();
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).unwrap().trim().to_owned()
}

/// Runs a file of `tests/tests/browser`, and asserts that it passes and reaches the test named `last`.
fn run_scenarios(script: &str, folder: &str, arguments: &[String], last: &str) {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let modules = ["api/http/ui", "tests/tests/node"].map(|package| node_modules(&root, package));
    let output = Command::new("node")
        .arg("--test-reporter=spec")
        .arg(root.join("tests/tests/browser").join(script))
        .arg(roost_binary().unwrap())
        .arg(scratch(folder))
        .args(arguments)
        .env("NODE_PATH", modules.join(":"))
        .output()
        .unwrap();
    let [stdout, errors] =
        [&output.stdout, &output.stderr].map(|text| String::from_utf8_lossy(text));
    assert!(output.status.success(), "{stdout}\n{errors}");
    assert!(stdout.contains(&format!("✔ {last}")), "{stdout}");
}

#[test]
fn the_dashboard_scenarios_pass_in_a_browser() {
    run_scenarios("stories.js", "it-dashboard", &[], "a failover is seen");
}

#[test]
fn a_first_device_is_connected_and_a_fleet_is_imported_sorted_and_exported() {
    let last = "an exported list imports again";
    run_scenarios("fleet.js", "it-dashboard-fleet", &[python()], last);
}

#[test]
fn the_values_and_alarms_of_a_mixed_fleet_are_shown() {
    let last = "a plain field's threshold offers";
    run_scenarios("mixed_fleet.js", "it-dashboard-mixed", &[], last);
}

#[test]
fn the_edits_change_only_what_the_user_sees() {
    let last = "the outages of two frozen nodes";
    run_scenarios("edits.js", "it-dashboard-edits", &[], last);
}

#[test]
fn the_layout_holds_long_values_at_both_widths() {
    let last = "long values stay in their cells";
    run_scenarios("layout.js", "it-dashboard-layout", &[], last);
}

#[test]
fn the_forms_create_endpoints_that_deliver() {
    let last = "every kind of the form has a server";
    run_scenarios("endpoints.js", "it-dashboard-endpoints", &[], last);
}

#[test]
fn the_customers_see_only_their_own_devices() {
    let last = "a handover takes the device";
    run_scenarios("customers.js", "it-dashboard-customers", &[], last);
}

#[test]
fn people_and_back_ends_use_single_sign_on() {
    run_scenarios(
        "single_sign_on.js",
        "it-single-sign-on",
        &[python()],
        "the SDKs work",
    );
}

#[test]
fn single_sign_on_copes_with_other_providers_and_names_mistakes() {
    run_scenarios(
        "other_providers.js",
        "it-other-providers",
        &[],
        "the users of a deleted issuer",
    );
}
