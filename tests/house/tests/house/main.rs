//! The house rules that no compiler checks: the direction of imports between crates and between modules, the crate
//! of each framework, the length of files and functions, old feature levels, the files that comments and docs cite, locks
//! on the meta state, the clock of simulated code, examples in doc comments, and the manual.

mod arrows;
mod circles;
mod citations;
mod doctests;
mod imports;
mod levels;
mod locks;
mod member;
mod pages;
mod toolchain;

use std::collections::BTreeMap;
use std::fmt::Write;

use member::Member;
use roost_house::function::Function;
use roost_house::source::{self, Source};
use roost_house::{lexer, tree};

/// The layer of each crate. A crate may import only crates in strictly lower layers.
const LAYERS: &[(&str, u8)] = &[
    ("roost-model", 0),
    ("roost-house", 0),
    ("roost-engine", 1),
    ("roost-admin", 1),
    ("roost-groups", 1),
    ("roost-partition", 2),
    ("roost-files", 2),
    ("roost-cluster", 3),
    ("roost-actors", 4),
    ("roost-edge", 5),
    ("roost-service", 5),
    ("roost-streams", 5),
    ("roost-broker", 6),
    ("roost-provisioning", 6),
    ("roost-monitor", 6),
    ("roost-mqtt", 7),
    ("roost-amqp", 7),
    ("roost-http", 7),
    ("roost-kafka", 7),
    ("roost-sinks", 8),
    ("roost-tunnel", 8),
    ("roost-core", 9),
    ("roost-cli", 10),
    ("roost-node", 11),
    ("roost-harness", 11),
    ("roost-chaos", 12),
    ("roost-sim", 12),
    ("roost-tests", 13),
    ("roost-benches", 13),
];

/// The crates that may parse command lines. The hub's libraries have no need to.
const TOOLS: &[&str] = &[
    "roost-core",
    "roost-cli",
    "roost-chaos",
    "roost-sim",
    "roost-tests",
    "roost-benches",
];

/// Frameworks and the only crates that may name them. A trailing `*` covers a family of crates.
const FRAMEWORKS: &[(&str, &[&str])] = &[
    ("rocksdb", &["roost-engine"]),
    ("openraft", &["roost-cluster"]),
    (
        "tokio-rustls",
        &[
            "roost-cluster",
            "roost-mqtt",
            "roost-amqp",
            "roost-kafka",
            "roost-sinks",
        ],
    ),
    ("ractor*", &["roost-actors"]),
    ("ntex*", &["roost-mqtt"]),
    (
        "kafka-protocol",
        &["roost-kafka", "roost-sinks", "roost-benches"],
    ),
    ("actix*", &["roost-http"]),
    ("utoipa*", &["roost-admin", "roost-http"]),
    ("clap*", TOOLS),
    ("figment", &["roost-core"]),
    (
        "reqwest",
        &[
            "roost-sinks",
            "roost-tunnel",
            "roost-cli",
            "roost-harness",
            "roost-chaos",
            "roost-tests",
            "roost-benches",
        ],
    ),
    ("yamux", &["roost-tunnel"]),
    ("tokio-tungstenite", &["roost-tunnel", "roost-tests"]),
    ("fe2o3*", &["roost-sinks"]),
    ("object_store", &["roost-sinks"]),
    ("tokio-postgres*", &["roost-sinks"]),
];

/// Lines of one source file, inline tests not counted.
const MAX_FILE_LINES: usize = 500;
const P95_FILE_LINES: usize = 400;
const MEDIAN_FILE_LINES: usize = 150;
/// Lines of one function, from its `fn` to its closing brace.
const MAX_FUNCTION_LINES: usize = 80;

#[test]
fn a_crate_imports_only_from_lower_layers() {
    let layers: BTreeMap<&str, u8> = LAYERS.iter().copied().collect();
    let mut violations = String::new();
    for member in Member::all() {
        let Some(&layer) = layers.get(member.name.as_str()) else {
            let _ = writeln!(violations, "{} has no layer in this test", member.name);
            continue;
        };
        for dependency in member
            .dependencies
            .iter()
            .filter(|name| name.starts_with("roost-"))
        {
            match layers.get(dependency.as_str()) {
                Some(&below) if below < layer => {}
                Some(_) => {
                    let _ = writeln!(violations, "{} must not import {dependency}", member.name);
                }
                None => {
                    let _ = writeln!(violations, "{dependency} has no layer in this test");
                }
            }
        }
    }
    assert!(
        violations.is_empty(),
        "the layers are broken:\n{violations}"
    );
}

#[test]
fn modules_have_no_import_cycles() {
    let mut violations = Vec::new();
    for (folder, imports) in arrows::product_imports() {
        // The binary's crate is a single file.
        assert!(
            folder == "node" || !imports.is_empty(),
            "the scan found no import in {folder}"
        );
        let cycles = circles::ModuleGraph::new(imports).into_cycles();
        violations.extend(cycles.iter().map(|cycle| format!("{folder}: {cycle}")));
    }
    assert!(
        violations.is_empty(),
        "import cycles, each with the imports of its first edge:\n{}",
        violations.join("\n")
    );
}

#[test]
fn imports_within_a_crate_follow_its_layers() {
    let imports = arrows::product_imports();
    for (folder, layers) in arrows::LAYERS {
        let violations = arrows::layer_violations(layers, &imports[*folder]);
        assert!(
            violations.is_empty(),
            "{folder}:\n{}",
            violations.join("\n")
        );
    }
}

#[test]
fn simulated_crates_use_the_clock_of_the_runtime() {
    const CRATES: [&str; 3] = ["actors", "api/service", "cluster"];
    let names_real_clock = |line: &str| {
        line.contains("std::time::Instant")
            || (line.contains("std::time::{") && line.contains("Instant"))
    };
    let violations: Vec<_> = source::SplitSource::all()
        .into_iter()
        .filter(|file| CRATES.iter().any(|folder| file.path.starts_with(folder)))
        .filter(|file| file.product.lines().any(names_real_clock))
        .map(|file| file.path)
        .collect();
    assert!(
        violations.is_empty(),
        "real time makes a simulation differ from run to run; use tokio::time::Instant: {violations:#?}"
    );
}

#[test]
fn comments_and_docs_cite_only_files_of_the_project() {
    let violations = citations::dangling().join("\n");
    assert!(
        violations.is_empty(),
        "cited files are missing:\n{violations}"
    );
}

#[test]
fn each_framework_is_named_in_its_own_crate_only() {
    let mut violations = String::new();
    for member in Member::all() {
        for dependency in &member.dependencies {
            let rule = FRAMEWORKS
                .iter()
                .find(|(framework, _)| match framework.strip_suffix('*') {
                    Some(family) => dependency.starts_with(family),
                    None => dependency == framework,
                });
            if let Some((_, allowed_crates)) = rule
                && !allowed_crates.contains(&member.name.as_str())
            {
                let _ = writeln!(
                    violations,
                    "{} names {dependency}, which belongs to {}",
                    member.name,
                    allowed_crates.join(" and ")
                );
            }
        }
    }
    assert!(
        violations.is_empty(),
        "a framework is in the wrong crate:\n{violations}"
    );
}

#[test]
fn every_crate_takes_its_lints_from_the_workspace() {
    let offenders: Vec<_> = Member::all()
        .into_iter()
        .filter(|member| !member.inherits_lints)
        .map(|m| m.name)
        .collect();
    assert!(
        offenders.is_empty(),
        "[lints] workspace = true is missing in {offenders:?}"
    );
}

#[test]
fn there_are_no_mod_files() {
    let offenders: Vec<_> = tree::rust_files()
        .into_iter()
        .filter(|path| path.file_name().is_some_and(|name| name == "mod.rs"))
        .collect();
    assert!(
        offenders.is_empty(),
        "foo.rs beside foo/ instead of {offenders:?}"
    );
}

#[test]
fn source_files_stay_short() {
    let mut sources = Source::all();
    sources.sort_by_key(|source| std::cmp::Reverse(source.lines));
    assert!(
        !sources.is_empty(),
        "no source file found below {}",
        tree::root().display()
    );
    let at = |percent: usize| sources[sources.len() * (100 - percent) / 100].lines;
    let longest = sources[0].lines;
    let p95 = at(95);
    let median = at(50);
    println!(
        "{} files: longest {longest}, p95 {p95}, median {median} lines",
        sources.len()
    );

    let worst = sources
        .iter()
        .take(10)
        .fold(String::new(), |mut text, source| {
            let _ = writeln!(text, "{:>6} {}", source.lines, source.path.display());
            text
        });
    assert!(
        longest <= MAX_FILE_LINES,
        "a file exceeds {MAX_FILE_LINES} lines:\n{worst}"
    );
    assert!(
        p95 <= P95_FILE_LINES,
        "p95 is {p95}, above {P95_FILE_LINES} lines:\n{worst}"
    );
    assert!(
        median <= MEDIAN_FILE_LINES,
        "median is {median}, above {MEDIAN_FILE_LINES}:\n{worst}"
    );
}

#[test]
fn functions_stay_short() {
    let mut functions: Vec<Function> = Source::all()
        .iter()
        .flat_map(|source| source.functions.clone())
        .collect();
    assert!(
        functions.len() > 100,
        "the scan found only {} functions",
        functions.len()
    );
    functions.sort_by_key(|function| std::cmp::Reverse(function.lines));
    let worst = functions
        .iter()
        .take_while(|function| function.lines > MAX_FUNCTION_LINES)
        .fold(String::new(), |mut text, function| {
            let _ = writeln!(text, "{function}");
            text
        });
    assert!(
        worst.is_empty(),
        "functions exceed {MAX_FUNCTION_LINES} lines:\n{worst}"
    );
}

#[test]
fn the_tree_names_no_package_registry() {
    // Built from parts so that this file does not match.
    let registries: Vec<String> = [
        ["crates", "io"].as_slice(),
        &["pypi", "org"],
        &["files", "pythonhosted", "org"],
        &["registry", "npmjs", "org"],
        &["proxy", "golang", "org"],
        &["deb", "debian", "org"],
    ]
    .iter()
    .map(|labels| labels.join("."))
    .collect();
    let mut violations = String::new();
    for path in tree::text_files() {
        let Ok(text) = std::fs::read_to_string(tree::root().join(&path)) else {
            continue;
        };
        for (number, line) in text.lines().enumerate() {
            if let Some(registry) = registries.iter().find(|registry| line.contains(*registry)) {
                let _ = writeln!(violations, "{}:{}: {registry}", path.display(), number + 1);
            }
        }
    }
    assert!(
        violations.is_empty(),
        "registry host names must be left to the package managers:\n{violations}"
    );
}
