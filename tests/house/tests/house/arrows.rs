//! The direction of imports inside the product's crates.

use std::collections::BTreeMap;
use std::path::Path;

use super::imports::{self, Import};
use super::source::SplitSource;

/// Folders whose crates are not checked.
const UNCHECKED: &[&str] = &["benches", "tests"];

/// A crate's top-level modules by layer, lowest first. A module may import only from lower layers.
type Layers = &'static [&'static [&'static str]];

/// The layered crates, by folder.
pub(super) const LAYERS: &[(&str, Layers)] = &[
    ("actors", ACTORS),
    ("cluster", CLUSTER),
    ("node/core", NODE),
];

const ACTORS: Layers = &[
    &["wire"],
    &["node"],
    &["ask"],
    &["edge", "leader", "replica", "client"],
    &["system"],
    &["hubs"],
];

const CLUSTER: Layers = &[
    &[
        "address_daemon",
        "blocking",
        "budget",
        "clock",
        "ids",
        "lateness",
        "pacer",
        "runtime",
        "spawn",
        "storage_error",
        "zone",
    ],
    &["disk"],
    &["drains", "local_addresses", "store", "time"],
    &["metrics"],
    &["net"],
    &["config", "meta"],
    &["replica"],
    &["shared"],
    &["hub"],
    &["slot"],
    &["control"],
    &["backup"],
    &["event_files", "site"],
    &["observe"],
    &["recovery"],
    &["inbound"],
    &["cluster"],
];

const NODE: Layers = &[
    &["clock", "output", "settings", "signals", "toml_errors"],
    &["files"],
    &["backup", "policies"],
    &["archive", "daemon"],
    &["replay"],
];

/// The imports of each product crate and of `chaos`, by its folder.
pub(super) fn product_imports() -> BTreeMap<String, Vec<Import>> {
    let mut files = SplitSource::all_with_chaos_as_product();
    for module in Vec::from_iter(files.iter().flat_map(SplitSource::test_modules)) {
        files.retain(|file| !file.path.with_extension("").starts_with(&module));
    }
    let mut crates: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for file in &files {
        if let Some((folder, below)) = file.path.to_str().and_then(|path| path.split_once("/src/"))
            && !UNCHECKED.iter().any(|other| file.path.starts_with(other))
        {
            crates
                .entry(folder)
                .or_default()
                .push((Path::new(below), file.product.as_str()));
        }
    }
    crates
        .into_iter()
        .map(|(folder, files)| (folder.to_owned(), imports::find(files)))
        .collect()
}

/// Reports the imports that do not point to a lower layer.
pub(super) fn layer_violations(layers: Layers, imports: &[Import]) -> Vec<String> {
    let layer = |module: &str| layers.iter().position(|modules| modules.contains(&module));
    let violations = imports.iter().filter_map(|import| {
        let from = &import.from[0];
        let to = &import.to[0];
        match (layer(from), layer(to)) {
            (None, _) => Some(format!("{from} has no layer in this test")),
            (_, None) => Some(format!("{to} has no layer in this test")),
            (above, below) if from == to || above > below => None,
            _ => Some(format!("{from} must not import {to}: {import}")),
        }
    });
    let mut violations = Vec::from_iter(violations);
    violations.sort();
    violations.dedup();
    violations
}

#[test]
fn a_module_may_import_only_from_lower_layers() {
    for (file, text, is_allowed) in [
        ("edge/a.rs", "use crate::{ask, wire, edge::b};", true),
        ("edge/a.rs", "use crate::leader;", false),
        ("node/a.rs", "use crate::ask;", false),
        ("attic.rs", "use crate::wire;", false),
    ] {
        let modules = ["wire.rs", "ask.rs", "leader.rs", "edge.rs", "edge/b.rs"];
        let files = modules
            .map(|module| (module, ""))
            .into_iter()
            .chain([(file, text)]);
        let imports = imports::find(files.map(|(file, text)| (Path::new(file), text)));
        assert_eq!(
            layer_violations(ACTORS, &imports).is_empty(),
            is_allowed,
            "{text}"
        );
    }
}
