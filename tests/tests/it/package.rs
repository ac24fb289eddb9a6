//! The package, the alert rules and the metrics dashboard.

use std::collections::BTreeSet;
use std::fs;
use std::path::Path;
use std::process::Command;

use roost_harness::roost_binary;
use serde_json::Value;

use crate::fixture::scratch;
use crate::house::tree;

const RULES: &str = "node/package/roost.rules.yml";
const RULE_TESTS: &str = "node/package/roost.rules.test.yml";
const DASHBOARD: &str = "node/package/roost.board.json";
/// The suffixes of a Prometheus histogram's series.
const HISTOGRAM: [&str; 3] = ["_bucket", "_sum", "_count"];

#[test]
fn alerts_and_the_dashboard_use_only_existing_metrics() {
    let page = read("docs/reference/metrics.md");
    let known: BTreeSet<&str> = page
        .lines()
        .filter_map(|line| line.strip_prefix("| `")?.split_once('`'))
        .map(|(name, _)| name)
        .collect();
    let board: Value = serde_json::from_str(&read(DASHBOARD)).unwrap();
    let panels = board["panels"].as_array().unwrap().iter();
    let targets = panels.flat_map(|panel| panel["targets"].as_array().unwrap());
    let rules = read(RULES);
    let mut expressions: Vec<&str> = targets
        .map(|target| target["expr"].as_str().unwrap())
        .collect();
    let of_rules = rules.split("expr: ").skip(1);
    expressions.extend(of_rules.filter_map(|rule| rule.split("labels: ").next()));
    assert!(expressions.len() > 20, "some expressions were not found");
    for expression in expressions {
        let names = expression.split(|letter: char| letter != '_' && !letter.is_ascii_lowercase());
        for name in names.filter(|name| name.starts_with("roost_") || name.starts_with("process_"))
        {
            let plain = HISTOGRAM.iter().find_map(|end| name.strip_suffix(end));
            let is_known = known.contains(name) || plain.is_some_and(|name| known.contains(name));
            assert!(is_known, "{name} of `{expression}` is no metric");
        }
    }
}

#[test]
fn the_dashboard_filters_by_hub_exactly_the_metrics_that_have_the_label() {
    let page = read("docs/reference/metrics.md");
    let board = read(DASHBOARD);
    let board: Value = serde_json::from_str(&board).unwrap();
    let panels = board["panels"].as_array().unwrap().iter();
    for target in panels.flat_map(|panel| panel["targets"].as_array().unwrap()) {
        let expression = target["expr"].as_str().unwrap();
        let (before, _) = expression.split_once('{').unwrap();
        let name = before.rsplit('(').next().unwrap();
        let start = format!("| `{}` |", name.trim_end_matches("_bucket"));
        let row = page.lines().find(|row| row.starts_with(&start)).unwrap();
        let has_label = row.split('|').nth(4).unwrap().contains("`hub`");
        assert_eq!(expression.contains("$hub"), has_label, "{expression}");
    }
}

#[test]
fn the_alerts_pass_their_tests_in_prometheus() {
    let output = Command::new("promtool")
        .args(["test", "rules"])
        .arg(tree::root().join(RULE_TESTS))
        .output()
        .expect("promtool is not installed; `make setup` installs it");
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
}

#[test]
fn a_package_has_all_that_a_server_needs() {
    let to = scratch("package");
    let output = Command::new(tree::root().join("scripts/package.sh"))
        .arg(roost_binary().unwrap())
        .arg(&to)
        // Only the contents are checked, and compression is slow at the default levels.
        .env("GZIP_LEVEL", "1")
        .env("DPKG_DEB_COMPRESSOR_LEVEL", "0")
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    let sums = fs::read_to_string(to.join("SHA256SUMS")).unwrap();
    let archive = sums
        .split_whitespace()
        .find(|word| word.ends_with(".tar.gz"));
    let listed = Command::new("tar")
        .arg("-tzf")
        .arg(to.join(archive.unwrap()))
        .output();
    let listed = String::from_utf8(listed.unwrap().stdout).unwrap();
    for file in [
        "/usr/bin/roost",
        "/usr/lib/systemd/system/roost.service",
        "/usr/lib/systemd/system/roost-addresses.service",
        "/usr/lib/systemd/system/roost-agent.service",
        "/usr/lib/systemd/system/roost-backup@.service",
        "/usr/share/bash-completion/completions/roost",
        "/usr/share/doc/roost/docs/operations/install.md",
        "/usr/share/doc/roost/examples/node.toml",
        "/usr/share/doc/roost/sbom.cdx.json",
        "/usr/share/doc/roost/third-party-licenses.txt",
        "/usr/share/man/man1/roost-device-create.1.gz",
        "/usr/share/roost/ansible/roles/roost/tasks/main.yml",
        "/usr/share/roost/grafana/roost.board.json",
        "/usr/share/roost/prometheus/roost.rules.yml",
    ] {
        assert!(
            listed.lines().any(|line| line.ends_with(file)),
            "no {file} in:\n{listed}"
        );
    }

    let mdbook = Command::new(tree::root().join("scripts/tool.sh"))
        .arg("mdbook")
        .output();
    let has_mdbook = mdbook.unwrap().status.success();
    for page in ["index.html", "operations/install.html"] {
        let page = format!("/usr/share/doc/roost/html/{page}\n");
        assert_eq!(listed.contains(&page), has_mdbook, "{page}");
    }
    assert_third_parties_are_described(&to, &sums, has_mdbook);
}

/// The script has already validated the SBOM against its schema.
fn assert_third_parties_are_described(folder: &Path, sums: &str, has_site: bool) {
    let published = |ending: &str| {
        let name = sums.lines().find(|line| line.ends_with(ending)).unwrap();
        let (_, name) = name.split_once("  ").unwrap();
        fs::read_to_string(folder.join(name)).unwrap()
    };
    let (sbom, licenses) = (published(".cdx.json"), published(".licenses.txt"));
    for text in [&sbom, &licenses] {
        assert!(!text.contains("/registry/src/"), "a path of this machine");
    }
    let sbom: Value = serde_json::from_str(&sbom).unwrap();
    let components = sbom["components"].as_array().unwrap().iter();
    let names: BTreeSet<&str> = components
        .map(|component| component["name"].as_str().unwrap())
        .collect();
    let linked = ["tokio", "Rust standard library", "preact", "tzdata"];
    let vendored = ["rocksdb", "lz4", "zstd", "jemalloc", "BoringSSL"];
    for name in linked.into_iter().chain(vendored) {
        assert!(names.contains(name), "the SBOM lacks {name}");
    }
    for name in ["mdBook theme", "highlight.js", "Open Sans"] {
        assert_eq!(names.contains(name), has_site, "{name}");
    }
    // These are used by tests, by the build, and on other systems.
    for name in [
        "proptest",
        "serde_derive",
        "bindgen",
        "esbuild",
        "windows-sys",
    ] {
        assert!(!names.contains(name), "{name} is not shipped");
    }
    for name in names {
        let is_listed = licenses.contains(&format!("\n\n{name}"));
        assert!(is_listed, "the licences lack {name}");
    }
    assert!(licenses.contains("The LevelDB Authors"));
}

fn read(file: &str) -> String {
    fs::read_to_string(tree::root().join(file)).unwrap()
}
