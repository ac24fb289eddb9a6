use std::time::Duration;

use proptest::prelude::*;
use roost_model::{PartitionId, SequenceNumber, Timestamp};

use super::{Position, ReadOptions};
use crate::query::Query;

fn read(query: &str) -> Result<ReadOptions, crate::error::ApiError> {
    ReadOptions::parse(&Query::parse(query)?)
}

fn position(query: &str) -> Position {
    read(query).unwrap().position
}

#[test]
fn an_empty_query_reads_from_the_start_without_waiting() {
    let options = read("").unwrap();
    assert_eq!(options.position, Position::Earliest);
    assert_eq!((options.max, options.wait), (100, Duration::ZERO));
    assert_eq!(options.group, "$Default");
}

#[test]
fn every_start_position_is_parsed() {
    assert_eq!(position("from=latest"), Position::Latest);
    assert_eq!(position("from=Checkpoint"), Position::Checkpoint);
    assert_eq!(
        position("from=offset&value=7"),
        Position::After(SequenceNumber(7))
    );
    assert_eq!(position("from=offset&value=-1"), Position::Earliest);
    assert_eq!(position("from=offset&value=@latest"), Position::Latest);
    assert_eq!(
        position("from=sequence&value=7"),
        Position::From(SequenceNumber(7))
    );
    let eight = Position::EnqueuedAfter(Timestamp(1_795_248_000_000));
    assert_eq!(position("from=time&value=1795248000000"), eight);
    assert_eq!(position("from=time&value=2026-11-21T08:00:00Z"), eight);
    assert_eq!(
        position("from=time&value=2026-11-21T10:00:00%2B02:00"),
        eight
    );
    assert_eq!(position("from=time&value=2026-11-21T10:00:00+02:00"), eight);
}

#[test]
fn invalid_parameters_are_refused() {
    for query in [
        "from=middle",
        "from=sequence",
        "from=sequence&value=-1",
        "from=sequence&value=x",
        "from=time&value=yesterday",
        "from=earliest&value=3",
        "value=3",
        "max=0",
        "max=1001",
        "wait=61",
        "wait=-1",
    ] {
        assert!(read(query).is_err(), "{query}");
    }
}

proptest! {
    #[test]
    fn the_next_page_link_preserves_the_options(
        group in "[a-zA-Z0-9$._-]{1,20}", max in 1u64..=1000, wait in 0u64..=60, next: u64,
    ) {
        let first = read(&format!("consumerGroup={group}&max={max}&wait={wait}")).unwrap();
        let link = first.next_page(PartitionId(3), SequenceNumber(next));
        let (path, query) = link.split_once('?').unwrap();
        prop_assert_eq!(path, "/messages/events/partitions/3");
        let second = read(query).unwrap();
        prop_assert_eq!(second.position, Position::From(SequenceNumber(next)));
        prop_assert_eq!(second.group, first.group);
        prop_assert_eq!((second.max, second.wait), (first.max, first.wait));
    }

    #[test]
    fn no_query_makes_the_parser_panic(query in "(from|value|max|wait|=|&|[a-z0-9-]){0,12}") {
        let _ = read(&query);
    }
}
