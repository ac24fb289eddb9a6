use proptest::prelude::*;
use roost_model::query::{Accumulator, Program, Query};
use roost_model::{Authentication, Status};
use serde_json::{Value, json};

use super::history::{INDEXABLE, entries, run_history};
use super::support::{Replica, create, edge, id, index_path, merge, update, update_twin};
use crate::{
    BuildIndex, QueryFailure, QueryPart, QueryPlan, QueryRun, QuerySlice, Reader, SortPlace,
    UpdateTwin,
};

fn slice() -> QuerySlice {
    QuerySlice {
        limit: 1000,
        bytes: u32::MAX,
        ..QuerySlice::default()
    }
}

fn run_slice(reader: &Reader, query: &str, slice: &QuerySlice) -> QueryRun {
    let query = Query::parse(query).unwrap_or_else(|error| panic!("{}", error.render(query)));
    reader
        .query(&Program::compile(&query), slice, &|| true)
        .unwrap()
}

fn json_rows(run: &QueryRun) -> Vec<Value> {
    match &run.part {
        QueryPart::Rows { rows, .. } => rows
            .iter()
            .map(|row| serde_json::from_slice(&row.json).unwrap())
            .collect(),
        QueryPart::Groups(_) => panic!("groups: {run:?}"),
    }
}

fn run_query(replica: &Replica, query: &str) -> Vec<Value> {
    json_rows(&run_slice(&replica.reader(), query, &slice()))
}

fn ids(replica: &Replica, condition: &str) -> Vec<String> {
    let rows = run_query(
        replica,
        &format!("SELECT deviceId FROM devices WHERE {condition}"),
    );
    rows.iter()
        .map(|row| row["deviceId"].as_str().unwrap().to_owned())
        .collect()
}

/// Devices a to d, of which d's twin was never written, and a module of a.
fn hub() -> Replica {
    let mut replica = Replica::new();
    for name in ["a", "b", "c", "d", "a/m"] {
        replica.create(name);
    }
    for (name, tags, desired) in [
        ("a", r#"{"site":"north","floor":1}"#, r#"{"rate":5}"#),
        ("b", r#"{"site":"south","floor":2.0}"#, r#"{"rate":2.5}"#),
        (
            "c",
            r#"{"site":"north","floor":2}"#,
            r#"{"rate":"fast","list":[1]}"#,
        ),
        ("a/m", r#"{"site":"north"}"#, r#"{"rate":1}"#),
    ] {
        replica.update_twin(UpdateTwin {
            tags: merge(tags),
            desired: merge(desired),
            ..update_twin(name)
        });
    }
    replica
}

fn index(replica: &mut Replica, path: &str) {
    replica.run(BuildIndex {
        path: index_path(path),
        most: 9,
        instead_of: None,
        step: 100,
    });
}

#[test]
fn rows_are_those_for_which_the_condition_is_true() {
    let replica = hub();
    for (condition, expected) in [
        ("tags.site = 'north'", &["a", "c"][..]),
        ("tags.floor = 2", &["b", "c"]),
        ("properties.desired.rate > 2", &["a", "b"]),
        (
            "is_object(properties.desired) AND NOT is_defined(tags.site)",
            &["d"],
        ),
        ("deviceId IN ['d', 'a', 'nobody']", &["a", "d"]),
        ("array_contains(properties.desired.list, 1)", &["c"]),
        ("ID = 'a' OR Tags.floor = 2.0", &["a", "b", "c"]),
        ("properties.desired.$version = 1", &["d"]),
        (
            "status = 'enabled' AND connectionState = 'Disconnected'",
            &["a", "b", "c", "d"],
        ),
        (
            "is_defined(properties.desired.$metadata.rate.$lastUpdated)",
            &["a", "b", "c"],
        ),
        (
            "properties.reported.$metadata.$lastUpdated < '2020-01-01'",
            &["a", "b", "c", "d"],
        ),
        ("moduleId = 'm'", &[]),
    ] {
        assert_eq!(ids(&replica, condition), expected, "{condition}");
    }
    let modules = run_query(&replica, "SELECT deviceId, moduleId FROM devices.modules");
    assert_eq!(modules, [json!({"deviceId": "a", "moduleId": "m"})]);
}

#[test]
fn the_children_of_an_edge_device_are_found_by_its_scope() {
    let mut replica = hub();
    let scope = "ms-azure-iot-edge://parent-1";
    let mut child = create("child");
    child.draft.edge = Some(edge());
    child.draft.parent_scopes = vec![scope.into()];
    replica.run(child);
    let condition = |scope: &str| format!("array_contains(parentScopes, '{scope}')");
    assert_eq!(ids(&replica, &condition(scope)), ["child"]);
    assert_eq!(ids(&replica, &condition("other")), [""; 0]);
}

#[test]
fn projections_omit_undefined_values() {
    let replica = hub();
    let rows = run_query(
        &replica,
        "SELECT tags, properties.desired.list AS l, properties.desired.rate, capabilities, \
         properties.desired.$version FROM devices WHERE deviceId = 'c'",
    );
    assert_eq!(
        rows,
        [
            json!({"tags": {"site": "north", "floor": 2}, "l": [1], "rate": "fast",
            "capabilities": {"iotEdge": false}, "$version": 2})
        ]
    );
    let rows = run_query(
        &replica,
        "SELECT tags.site, x509Thumbprint FROM devices WHERE deviceId = 'd'",
    );
    let none = json!({"primaryThumbprint": null, "secondaryThumbprint": null});
    assert_eq!(rows, [json!({"x509Thumbprint": none})]);
}

#[test]
fn system_fields_are_rendered_as_in_the_twin() {
    let replica = hub();
    let whole = run_query(&replica, "SELECT * FROM devices WHERE deviceId = 'c'");
    let metadata = |section: &str| whole[0]["properties"][section]["$metadata"].clone();
    let rows = run_query(
        &replica,
        "SELECT properties.desired.$metadata AS d, properties.desired.$metadata.rate AS r, \
         properties.desired.$metadata.none AS n, properties.reported.$metadata AS e \
         FROM devices WHERE deviceId = 'c'",
    );
    let desired = metadata("desired");
    let reported = metadata("reported");
    assert!(desired["rate"]["$lastUpdated"].is_string());
    assert!(reported["$lastUpdated"].is_string());
    assert_eq!(
        rows,
        [json!({"d": desired, "r": desired["rate"], "e": reported})]
    );
}

#[test]
fn select_star_returns_the_full_twin_document() {
    let mut replica = hub();
    replica.attach("a");
    let rows = run_query(&replica, "SELECT * FROM devices WHERE deviceId = 'a'");
    let twin = &rows[0];
    assert_eq!(twin["deviceId"], "a");
    assert_eq!(twin["connectionState"], "Connected");
    assert_eq!(twin["properties"]["desired"]["rate"], 5);
    assert_eq!(twin["properties"]["desired"]["$version"], 2);
    assert!(twin["properties"]["desired"]["$metadata"]["rate"].is_object());
}

#[test]
fn a_module_has_the_status_of_its_device() {
    let mut replica = hub();
    let mut disable = update(&replica.reader().identity(&id("a")).unwrap().unwrap());
    disable.status = Status::Disabled;
    replica.update(disable);
    let rows = run_query(
        &replica,
        "SELECT status FROM devices.modules WHERE status = 'disabled'",
    );
    assert_eq!(rows, [json!({"status": "disabled"})]);
}

#[test]
fn slices_continue_after_a_key_until_the_end() {
    let replica = hub();
    let mut request = QuerySlice {
        limit: 2,
        ..slice()
    };
    let first = run_slice(&replica.reader(), "SELECT deviceId FROM devices", &request);
    assert_eq!(json_rows(&first).len(), 2);
    request.after = first.next;
    let second = run_slice(&replica.reader(), "SELECT deviceId FROM devices", &request);
    assert_eq!(
        json_rows(&second),
        [json!({"deviceId": "c"}), json!({"deviceId": "d"})]
    );
    request.after = second.next;
    let last = run_slice(&replica.reader(), "SELECT deviceId FROM devices", &request);
    assert_eq!((json_rows(&last).len(), last.next), (0, None));
}

#[test]
fn a_slice_ends_early_on_request_or_at_its_byte_limit() {
    let mut replica = Replica::new();
    for number in 0..200 {
        replica.create(&format!("d{number:03}"));
    }
    let query = Query::parse("SELECT deviceId FROM devices WHERE tags.a = 1 OR 1 = 1").unwrap();
    let program = Program::compile(&query);
    let run = replica
        .reader()
        .query(&program, &slice(), &|| false)
        .unwrap();
    assert_eq!((run.looked_at, json_rows(&run).len()), (1, 1));
    assert!(run.next.is_some());
    let small = QuerySlice {
        bytes: 1,
        ..slice()
    };
    let run = replica.reader().query(&program, &small, &|| true).unwrap();
    assert_eq!(json_rows(&run).len(), 1);
}

#[test]
fn ordered_results_resume_after_a_cursor() {
    let replica = hub();
    let query = "SELECT deviceId FROM devices ORDER BY tags.floor DESC, deviceId";
    let mut request = QuerySlice {
        limit: 2,
        ..slice()
    };
    let mut seen = Vec::new();
    loop {
        let run = run_slice(&replica.reader(), query, &request);
        let QueryPart::Rows { rows, more } = run.part else {
            panic!("no rows");
        };
        let last: Option<SortPlace> = rows.last().map(|row| row.place.clone());
        seen.extend(
            rows.into_iter()
                .map(|row| String::from_utf8(row.place.key).unwrap()),
        );
        if !more {
            break;
        }
        request.beyond = last;
    }
    assert_eq!(seen, ["b", "c", "a", "d"]);
}

#[test]
fn groups_hold_rows_with_the_same_values() {
    let replica = hub();
    let query = "SELECT tags.site, COUNT() AS n, SUM(properties.desired.rate) AS s \
                 FROM devices GROUP BY tags.site";
    let QueryPart::Groups(mut groups) = run_slice(&replica.reader(), query, &slice()).part else {
        panic!("no groups");
    };
    groups.sort_by(|one, other| one.places.cmp(&other.places));
    let keys: Vec<_> = groups.iter().map(|group| group.keys[0].clone()).collect();
    let text = |text: &str| Some(text.as_bytes().to_vec());
    assert_eq!(keys, [None, text("\"north\""), text("\"south\"")]);
    let counts: Vec<_> = groups
        .iter()
        .map(|group| group.aggregates[0].clone())
        .collect();
    assert_eq!(counts, [1, 2, 1].map(Accumulator::Count));
}

#[test]
fn an_unfiltered_count_needs_no_scan() {
    let replica = hub();
    let run = run_slice(&replica.reader(), "SELECT COUNT() FROM devices", &slice());
    assert_eq!((run.plan, run.looked_at), (QueryPlan::Counters, 0));
    let run = run_slice(
        &replica.reader(),
        "SELECT COUNT() FROM devices WHERE 1 = 1",
        &slice(),
    );
    let QueryPart::Groups(groups) = run.part else {
        panic!("no groups");
    };
    assert_eq!(groups[0].aggregates, [Accumulator::Count(4)]);
}

#[test]
fn an_equality_uses_a_built_index_and_reports_a_missing_one() {
    let mut replica = hub();
    let query = "SELECT deviceId FROM devices WHERE tags.site = 'north' AND tags.floor = 1";
    let run = run_slice(&replica.reader(), query, &slice());
    assert_eq!(run.plan, QueryPlan::Scan);
    assert_eq!(
        run.unindexed,
        [index_path("tags.site"), index_path("tags.floor")]
    );
    index(&mut replica, "tags.site");
    index(&mut replica, "tags.floor");
    let run = run_slice(&replica.reader(), query, &slice());
    // Two rows match the site (one is a module's), and one matches the floor.
    assert_eq!(run.plan, QueryPlan::Index("tags.floor".into()));
    assert_eq!((run.looked_at, run.unindexed.len()), (1, 0));
    assert_eq!(json_rows(&run), [json!({"deviceId": "a"})]);
    assert_eq!(ids(&replica, "tags.floor IN [2, 1, 2.0]"), ["a", "b", "c"]);
}

#[test]
fn the_group_count_limit_is_enforced() {
    let mut replica = Replica::new();
    let long = "x".repeat(128);
    let names: Vec<_> = (0..roost_model::limits::MAX_QUERY_GROUPS + 1)
        .map(|number| format!("{number:05}{}", &long[..20]))
        .collect();
    for names in names.chunks(500) {
        let operations = names.iter().map(|name| {
            let mut operation = create(name);
            operation.draft.authentication = Authentication::None;
            operation.into()
        });
        replica.propose(operations.collect());
    }
    let query = Query::parse("SELECT COUNT() FROM devices GROUP BY deviceId").unwrap();
    let program = Program::compile(&query);
    let refused = replica.reader().query(&program, &slice(), &|| true);
    assert!(matches!(refused, Err(QueryFailure::TooManyGroups { .. })));
}

#[test]
fn a_row_that_repeats_a_large_section_too_often_is_refused() {
    let mut replica = Replica::new();
    replica.create("a");
    let fields: Vec<_> = (0..2000).map(|key| format!(r#""k{key}":true"#)).collect();
    replica.patch_desired("a", &format!("{{{}}}", fields.join(",")));
    for clause in ["", "ORDER BY deviceId", "GROUP BY properties.desired"] {
        let select = |times| {
            let columns: Vec<_> = (0..times)
                .map(|n| format!("properties.desired AS c{n}"))
                .collect();
            let query = format!("SELECT {} FROM devices {clause}", columns.join(","));
            let program = Program::compile(&Query::parse(&query).unwrap());
            replica
                .reader()
                .query(&program, &slice(), &|| true)
                .map(drop)
        };
        select(3).unwrap();
        assert_eq!(
            select(100).unwrap_err().to_string(),
            format!(
                "a row of the result is larger than {} MiB; select fewer or smaller columns",
                roost_model::limits::MAX_QUERY_ROW_BYTES >> 20
            )
        );
    }
}

#[test]
fn groups_that_are_too_large_together_are_refused() {
    let size = 4096;
    let max_groups = roost_model::limits::MAX_QUERY_GROUP_BYTES / size;
    let run_query = |replica: &Replica| {
        let queries = [
            "SELECT COUNT() FROM devices GROUP BY tags.text",
            "SELECT MAX(tags.text) FROM devices GROUP BY deviceId",
        ];
        queries.map(|query| {
            let program = Program::compile(&Query::parse(query).unwrap());
            replica.reader().query(&program, &slice(), &|| true)
        })
    };
    let mut replica = Replica::new();
    for number in 0..=max_groups {
        let name = format!("d{number}");
        replica.create(&name);
        let text = format!("{number:0>size$}");
        replica.update_twin(UpdateTwin {
            tags: merge(&format!(r#"{{"text":"{text}"}}"#)),
            ..update_twin(&name)
        });
        if number == max_groups / 2 {
            assert!(run_query(&replica).iter().all(Result::is_ok));
        }
    }
    for refused in run_query(&replica) {
        assert!(matches!(refused, Err(QueryFailure::TooManyGroups { .. })));
    }
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn all_plans_return_the_same_rows(entries in entries(60)) {
        let replica = run_history(&entries);
        for path in INDEXABLE {
            for value in ["1", "'x'", "true"] {
                for source in ["devices", "devices.modules"] {
                    let all = format!("SELECT * FROM {source} WHERE {path} = {value}");
                    let mut one_by_one = Vec::new();
                    for device in ["a", "b", "c"] {
                        one_by_one.extend(run_query(&replica, &format!("{all} AND deviceId = '{device}'")));
                    }
                    prop_assert_eq!(run_query(&replica, &all), one_by_one, "{}", all);
                }
            }
        }
    }
}
