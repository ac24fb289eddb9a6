//! Folder endpoints never replace a file or write into another hub's folder.

use std::fs;
use std::path::Path;

use super::*;

const NAME: &str = "00-00000000000000000007.json";

fn sinks(root: &Path) -> Sinks {
    Sinks::new(RoutingConfig {
        folder: Some(root.into()),
        ..RoutingConfig::default()
    })
}

/// Writes each page as the route worker does, and returns the final file name.
async fn write(root: &Path, encoding: &str, pages: &[&[&str]]) -> String {
    let mut to = destination(
        EndpointType::Objects,
        json!({"url": "folder://a/köln", "encoding": encoding}),
    );
    loop {
        let mut sink = sinks(root).connect(&to, None).await.unwrap();
        for bodies in pages {
            let page: Vec<_> = bodies.iter().map(|body| message("d", &[], body)).collect();
            sink.send(&page, Timestamp(0)).await.unwrap();
        }
        match sink.finish().await {
            Ok(()) => return to.file_name,
            Err(failure) => to.file_name = sink.other_name().expect(&failure.reason).to_owned(),
        }
    }
}

#[tokio::test]
async fn a_file_is_never_replaced_and_a_retry_creates_no_duplicate() {
    for encoding in ["JSON", "Avro", "AvroDeflate"] {
        let root = tempfile::tempdir().unwrap();
        let read =
            |name: &str| fs::read(root.path().join("hub.example/a/köln").join(name)).unwrap();
        assert_eq!(
            write(root.path(), encoding, &[&["1", "2", "3"]]).await,
            NAME
        );
        let first = read(NAME);
        assert_eq!(
            write(root.path(), encoding, &[&["1"], &["2", "3"]]).await,
            NAME
        );
        let other = write(root.path(), encoding, &[&["1", "4"]]).await;
        assert!(other.starts_with("00-00000000000000000007_") && other.ends_with(".json"));
        assert_eq!(write(root.path(), encoding, &[&["1", "4"]]).await, other);
        let shorter = write(root.path(), encoding, &[&["1", "2"]]).await;
        assert_eq!(shorter == NAME, encoding == "JSON");
        assert!(read(NAME) == first && read(&other) != first);
    }
}

#[tokio::test]
async fn a_json_record_preserves_digits_and_is_one_valid_line() {
    let root = tempfile::tempdir().unwrap();
    let bodies = [
        "{\r\n\"n\": 12345678901234567890123}",
        "{cut",
        r#""\ud83d""#,
        "{}\0",
    ];
    write(root.path(), "JSON", &[&bodies]).await;
    let text = fs::read_to_string(root.path().join("hub.example/a/köln").join(NAME)).unwrap();
    assert!(
        text.starts_with(
            r#"{"EnqueuedTimeUtc":"1970-01-01T00:00:01.5000000Z","Properties":{"site":"#
        )
    );
    let bodies: Vec<_> = text
        .lines()
        .map(|line| line.split_once(r#""Body":"#).unwrap().1)
        .collect();
    assert_eq!(
        bodies,
        [
            r#"{  "n": 12345678901234567890123}}"#,
            r#""e2N1dA=="}"#,
            r#""Ilx1ZDgzZCI="}"#,
            "{}}"
        ]
    );
}

#[tokio::test]
async fn a_confined_hub_writes_only_into_its_own_folder() {
    let root = tempfile::tempdir().unwrap();
    let sinks = sinks(root.path());
    let to = destination(EndpointType::Objects, json!({"url": "folder://a"}));
    let may_write = async |identity, is_enforced| {
        let confinement = Confinement {
            identity: Some(Timestamp(identity)),
            is_enforced,
            ..Confinement::default()
        };
        let opened = sinks.connect(&to, Some(&confinement)).await;
        opened
            .inspect_err(|failure| assert!(failure.reason.contains("belongs to another hub")))
            .is_ok()
    };
    assert!(may_write(1, true).await && may_write(1, true).await);
    assert!(!may_write(2, true).await && may_write(2, false).await && may_write(1, true).await);

    println!("a non-empty folder without an owner file can be claimed only without enforcement");
    fs::remove_file(root.path().join("hub.example/.roost-hub")).unwrap();
    assert!(!may_write(2, true).await && may_write(2, false).await && may_write(2, true).await);
}
