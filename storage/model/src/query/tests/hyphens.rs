//! Names with hyphens, aliases, and the text that is stored for them.

use proptest::prelude::*;

use crate::query::{Program, Query, QueryText, Source};

fn select(condition: &str) -> String {
    format!("SELECT * FROM devices WHERE {condition}")
}

fn parse(text: &str) -> Query {
    Query::parse(text).unwrap_or_else(|error| panic!("{}", error.render(text)))
}

/// Checks that a query without its `[[ ]]` means the same, also to a leader.
fn assert_needs_no_brackets(bracketed: &str) {
    let written = bracketed.replace("[[", "").replace("]]", "");
    assert_eq!(parse(&written), parse(bracketed), "{written}");
    let (query, sent) = Query::parse_and_spell(&written).unwrap();
    assert_eq!(Query::parse_stored(&sent).unwrap(), query, "{sent}");
    assert_eq!(QueryText::Query(&written).warnings(), [""; 0]);
}

#[test]
fn a_hyphen_is_part_of_a_name_that_is_no_valid_subtraction() {
    for condition in [
        "tags.[[batch-3fa9]] = 1",
        "tags.[[my-tag]] > 1 AND tags.[[log-in]] = true",
        "tags.[[my-tag-1]] - 1 > 2 * tags.[[a--b]]",
        "tags.[[line-1]].[[zone-2]] = 5",
        "tags.[[k-1e999]] = 1",
        "properties.desired.[[3fa85f64-5717-4562-b3fc-2c963f66afa6]].[[1]].[[2nd]] = 1",
        "IS_DEFINED(tags.[[line-1]])",
        "configurations.[[my-config]].status = 'Applied'",
    ] {
        assert_needs_no_brackets(&select(condition));
    }
    for query in [
        "SELECT tags.[[line-1]] AS [[my-line]], COUNT() AS [[1st-count]] FROM devices GROUP BY tags.[[line-1]] \
         ORDER BY [[1st-count]] DESC, [[my-line]]",
        "SELECT MAX(tags.[[t-1]]) AS [[order-by]] FROM devices",
        "SELECT outcome.[[valid-from]], outcome.[[0a]] AS [[x-from]], jobId FROM devices.jobs",
    ] {
        assert_needs_no_brackets(query);
    }
}

#[test]
fn a_hyphen_is_part_of_a_name_that_is_compared_with_a_string() {
    for condition in [
        "tags.[[line-1]]='x'",
        "'x' != (tags.[[line-1]])",
        "tags.[[fw-Version]] >= '1.2' OR tags.[[device-id]] = deviceId",
        "tags.[[line-1-2]] IN ['x', 'y'] AND tags.[[line-2]] NIN ['x']",
        "NOT tags.[[line-1]] LIKE 'x%'",
        "STARTSWITH(tags.[[line-1]], tags.[[line-2]])",
        "ARRAY_CONTAINS(tags.[[list-1]], 'x') OR ARRAY_CONTAINS(['x'], tags.[[line-1]])",
    ] {
        assert_needs_no_brackets(&select(condition));
    }
}

#[test]
fn any_other_hyphen_is_a_subtraction_with_a_warning() {
    for (condition, warnings) in [
        ("tags.count-1 > 5", 1),
        ("tags.count-1.5e+3 > 5", 1),
        ("tags.a-tags.b-1 = 0", 1),
        ("tags.a-1*2 = tags.b-version", 2),
        ("tags.a-1 IN [1, 'x']", 1),
        ("tags.a-1 = true AND tags.b = 'x'", 1),
        ("version-1 = 'x' OR devices.version-1 > 5", 0),
        (
            "tags.[[a]]-1 = 'x' OR tags.a -1 = 'x' OR tags.a- 1 = 'x'",
            0,
        ),
    ] {
        let query = select(condition);
        assert_eq!(parse(&query), parse(&query.replace('-', " - ")), "{query}");
        assert_eq!(Query::parse_and_spell(&query).unwrap().1, query);
        let found = QueryText::Query(&query).warnings();
        assert_eq!(found.len(), warnings, "{query}: {found:?}");
    }
    let mixed = select("tags.my-tag = 1 AND tags.count-1 > 5");
    let meant = select("tags.[[my-tag]] = 1 AND tags.count - 1 > 5");
    assert_eq!(parse(&mixed), parse(&meant));
    let warnings = QueryText::Query(&mixed).warnings();
    let start = "tags.count-1 is read as a subtraction: write tags.[[count-1]] ";
    assert!(warnings[0].starts_with(start), "{warnings:?}");
}

#[test]
fn a_stored_subtraction_keeps_its_meaning() {
    let compile = |text| Program::of_condition(text, Source::Devices).unwrap();
    assert_eq!(compile("tags.line-1='x'"), compile("tags.line - 1 = 'x'"));
    let stored = QueryText::Condition("tags.line-1='x'", Source::Devices);
    assert_eq!(stored.stored_warnings().len(), 1);
    assert_eq!(
        Query::parse_stored(&select("tags.line-1='x'")).unwrap(),
        parse(&select("tags.line - 1 = 'x'"))
    );
}

#[test]
fn stored_text_is_respelled_only_where_it_is_ambiguous() {
    let written = "FROM c WHERE c.Tags.batch-3fa9 = 1 AND ID = 'a-1' AND tags.line-1='x'";
    let stored = |text| QueryText::Condition(text, Source::Devices).to_stored();
    assert_eq!(stored(written), written.replace("line-1", "[[line-1]]"));
    let invalid = "tags.line-1 = 'x' AND";
    assert_eq!(stored(invalid), invalid);
}

#[test]
fn aliases_mean_the_same_as_their_canonical_names() {
    for (written, canonical) in [
        ("SELECT * FROM c", "SELECT * FROM devices"),
        (
            "SELECT c.id FROM C WHERE c.tags.c = 1",
            "SELECT devices.deviceId FROM devices WHERE devices.tags.c = 1",
        ),
        (
            "SELECT * FROM devices.jobs WHERE devices.jobs.CreatedTimeUtc > '2016'",
            "SELECT * FROM devices.jobs WHERE devices.jobs.createdDateTimeUtc > '2016'",
        ),
    ] {
        assert_eq!(parse(written), parse(canonical));
        assert_eq!(Query::parse_stored(written).unwrap(), parse(canonical));
    }
    for refused in [
        "SELECT * FROM d",
        "SELECT c.id FROM devices",
        "SELECT createdTimeUtc FROM devices",
    ] {
        assert!(Query::parse(refused).is_err(), "{refused}");
    }
}

proptest! {
    #[test]
    fn stored_text_means_what_its_input_meant(
        names in prop::collection::vec("(a|1|2b|ID|tags|in|1e)([-.](a|1|2b|ID|tags|in|1e)){0,3}", 2),
        operator in prop::sample::select(vec!["=", "-", " = 'x' OR ", " > 1 AND "]),
        end in prop::sample::select(vec!["", "='x'", ">1", " IN ['x']"]),
    ) {
        let written = select(&format!("tags.{}{operator}tags.{}{end}", names[0], names[1]));
        let stored = QueryText::Query(&written).to_stored();
        prop_assert_eq!(Query::parse_stored(&stored).unwrap(), parse(&written), "{}", stored);
    }
}
