//! Names that the code no longer uses. A released one remains where it is defined and exported.

use super::source::{SplitSource, names};

/// Each retired name, its replacement, and the files that may still contain it.
const RETIRED: &[(&str, &str, &[&str])] = &[
    (
        "UnitId",
        "HubId",
        &[
            "storage/model/src/id.rs",
            "storage/model/src/id/counter.rs",
            "storage/model/src/lib.rs",
        ],
    ),
    ("FIRST_UNIT", "FIRST_HUB", &["cluster/src/lib.rs"]),
    (
        "LaneId",
        "RouteWorkerId",
        &[
            "storage/model/src/routing.rs",
            "storage/model/src/routing/worker.rs",
        ],
    ),
    ("Incident", "Trouble or Occurrence", &[]),
    (
        "Patience",
        "Timeout",
        &["chaos/harness/src/lib.rs", "chaos/harness/src/watch.rs"],
    ),
    ("patience", "timeout", &[]),
    (
        "set_patience",
        "set_timeout",
        &["chaos/harness/src/amqp/wire.rs"],
    ),
];

#[test]
fn the_code_uses_no_retired_name() {
    let mut violations = Vec::new();
    for file in SplitSource::all() {
        for (retired, replacement, exempt) in RETIRED {
            let is_used = names(&file.product, retired) || names(&file.tests, retired);
            if is_used && !exempt.iter().any(|path| file.path.ends_with(path)) {
                let path = file.path.display();
                violations.push(format!("{path}: {retired} (write: {replacement})"));
            }
        }
    }
    assert!(violations.is_empty(), "retired names: {violations:#?}");
}
