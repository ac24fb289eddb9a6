use proptest::prelude::*;
use serde_json::{Value, json};

use super::*;

/// Lines, and the ids of the devices that begin there.
type Ids = Vec<(u64, String)>;

/// Parses `text` in chunks of `chunk_size` characters, returning the ids with their lines, and the errors.
fn parse_chunked(text: &str, chunk_size: usize) -> Result<(Ids, Vec<InvalidDocument>), Unreadable> {
    let mut documents = Documents::default();
    let mut ids = Vec::new();
    let mut errors = Vec::new();
    let mut chars = text.chars().collect::<Vec<_>>();
    loop {
        while let Some(found) = documents.next_found()? {
            match found {
                Found::Fault(fault) => errors.push(fault),
                Found::Document(document) => {
                    let value: Value = serde_json::from_str(&document.text).unwrap();
                    assert!(!document.text.contains('\n'), "{}", document.text);
                    ids.push((
                        document.line,
                        value["id"].as_str().unwrap_or("?").to_owned(),
                    ));
                }
            }
        }
        if documents.ended {
            return Ok((ids, errors));
        }
        if chars.is_empty() {
            documents.end();
            continue;
        }
        let next: String = chars.drain(..chunk_size.min(chars.len())).collect();
        documents.push(&next);
    }
}

fn ids(text: &str) -> Ids {
    let (ids, errors) = parse_chunked(text, usize::MAX).unwrap();
    assert_eq!(errors, [], "{text}");
    assert_eq!(parse_chunked(text, 3).unwrap().0, ids, "{text}");
    ids
}

fn expected(lines: &[(u64, &str)]) -> Ids {
    lines
        .iter()
        .map(|(line, id)| (*line, (*id).to_owned()))
        .collect()
}

#[test]
fn documents_are_parsed_in_every_layout() {
    let both = |a, b| expected(&[(a, "a"), (b, "b")]);
    for (text, expected) in [
        ("{\"id\":\"a\"}\n{\"id\":\"b\"}", both(1, 2)),
        ("\n{\"id\":\"a\"}\n\n\n{\"id\":\"b\"}\n\n", both(2, 5)),
        ("{\n  \"id\": \"a\"\n}\n{\n  \"id\": \"b\"\n}\n", both(1, 4)),
        ("{\"id\":\"a\"}{\"id\":\"b\"}", both(1, 1)),
        ("[{\"id\":\"a\"},{\"id\":\"b\"}]", both(1, 1)),
        ("[\n  {\"id\":\"a\"},\n  {\"id\":\"b\"},\n]\n", both(2, 3)),
        ("{\"id\":\"a\"},\n{\"id\":\"b\"},\n", both(1, 2)),
        (
            "\"{\"\"id\"\":\"\"a\"\"}\"\n\"{\"\"id\"\":\"\"b\"\"}\";;\n",
            both(1, 2),
        ),
        (
            "\"{\\\"id\\\":\\\"a\\\"}\"\n\"{\\\"id\\\":\\\"b\\\"}\"\n",
            both(1, 2),
        ),
        ("{\"id\":\"a\"}\n\u{feff}{\"id\":\"b\"}\n", both(1, 2)),
        ("", expected(&[])),
        ("\n \n[]", expected(&[])),
    ] {
        assert_eq!(ids(text), expected, "{text}");
    }
}

#[test]
fn an_invalid_document_yields_one_error_and_parsing_continues() {
    for (text, position) in [
        ("{\"id\":\"x\"\n", (2, 1)),
        ("{\"id\":\"x}\n", (1, 9)),
        ("{'id':'x'}\n", (1, 2)),
        ("{\"id\":\"x\",}\n", (1, 11)),
        ("{\"id\":\"x\"} hello\n", (1, 12)),
        (
            "{\n  \"id\": x,\n  \"tags\": {\n    \"a\": 1\n  }\n}\n",
            (2, 9),
        ),
    ] {
        let whole = format!("{{\"id\":\"a\"}}\n{text}{{\"id\":\"b\"}}\n");
        for chunk_size in [3, usize::MAX] {
            let (found, errors) = parse_chunked(&whole, chunk_size).unwrap();
            let found: Vec<&str> = found
                .iter()
                .map(|(_, id)| id.as_str())
                .filter(|id| *id != "x")
                .collect();
            assert_eq!(found, ["a", "b"], "{text}");
            let [fault] = &errors[..] else {
                panic!("{text}: {errors:?}")
            };
            assert_eq!(
                (fault.line - 1, fault.column.unwrap()),
                position,
                "{text}: {fault}"
            );
        }
    }
}

#[test]
fn an_unterminated_list_is_reported() {
    let (found, errors) = parse_chunked("[{\"id\":\"a\"},\n{\"id\":\"b\"}", 5).unwrap();
    assert_eq!(found, expected(&[(1, "a"), (2, "b")]));
    assert_eq!(errors.len(), 1);
    assert_eq!((errors[0].line, &errors[0].cause), (1, &NotJson::CutOff));
}

#[test]
fn a_table_with_a_header_is_a_list_of_devices() {
    for text in [
        "deviceId,status\na,enabled\nb,disabled\n",
        "Device ID;Status;\r\n\"a\";enabled;\r\n\r\nb;disabled;\r\n;;\r\n"
            .replace('\r', "")
            .as_str(),
        "id\tstatus\na\tenabled\nb\tdisabled",
        "#TYPE Selected.Device\n\"deviceId\",\"status\"\n\"a\",\"enabled\"\n\"b\",\"disabled\"\n",
        ";;\n;id;status\n;a;enabled\n;b;disabled\n",
        "\tid\tstatus\n\ta\tenabled\n\tb\tdisabled\n",
        "status, \"id\"\nenabled, \"a\"\ndisabled, \"b\"\n",
        "id,statusReason\na,new\n\u{feff}id,statusReason\nb,old\n",
        "sep=;\ndeviceId;status\na;enabled\nb;disabled\n",
    ] {
        let ids: Vec<String> = ids(text).into_iter().map(|(_, id)| id).collect();
        assert_eq!(ids, ["a", "b"], "{text}");
    }
    let mut documents = Documents::default();
    documents
        .push("id,primaryKey,secondaryKey,statusReason\na,K1,K2,\"lost, \"\"really\"\"\"\nb,,,\n");
    documents.end();
    let mut next = || match documents.next_found().unwrap() {
        Some(Found::Document(document)) => serde_json::from_str::<Value>(&document.text).unwrap(),
        other => panic!("{other:?}"),
    };
    let keys = json!({"symmetricKey": {"primaryKey": "K1", "secondaryKey": "K2"}});
    let first = json!({"id": "a", "authentication": keys, "statusReason": "lost, \"really\""});
    assert_eq!(next(), first);
    assert_eq!(next(), json!({"id": "b"}));
    let (_, errors) = parse_chunked("id,status\na,enabled,more\n", usize::MAX).unwrap();
    assert_eq!(errors[0].cause, NotJson::MoreCells);
}

#[test]
fn an_empty_cell_is_omitted_unless_its_companion_has_a_value() {
    let mut documents = Documents::default();
    documents.push(
        "id,status,statusReason,primaryThumbprint,secondaryThumbprint\na,,,,\nb,enabled,,T,\n",
    );
    documents.end();
    let mut lines = Vec::new();
    while let Some(Found::Document(document)) = documents.next_found().unwrap() {
        lines.push(serde_json::from_str::<Value>(&document.text).unwrap());
    }
    let thumbprints =
        json!({"x509Thumbprint": {"primaryThumbprint": "T", "secondaryThumbprint": null}});
    let second = json!({"id": "b", "status": "enabled", "statusReason": null, "authentication": thumbprints});
    assert_eq!(lines, [json!({"id": "a"}), second]);
}

#[test]
fn input_without_documents_yields_one_error() {
    for (text, expected) in [
        (
            "thermostat-1\nthermostat-2\n",
            "line 1 is neither a JSON document",
        ),
        ("\n# devices\n{\"id\":\"a\"}\n", "line 2 is neither"),
        ("ID,Device ID\n1,a\n", "\"Device ID\" duplicates"),
        ("id,stauts\na,enabled\n", "\"stauts\""),
        ("\"lamp\"\n\"tree\"\n", "line 1 is neither"),
    ] {
        let error = parse_chunked(text, usize::MAX).unwrap_err().to_string();
        assert!(error.contains(expected), "{error}");
    }
}

#[test]
fn an_export_of_a_whole_hub_is_a_list_of_its_devices_and_modules() {
    let state = json!({
        "arm": {"resources": []},
        "configurations": {"admConfigurations": {}},
        "devices": {
            "gate": {
                "identity": {"status": "enabled", "authentication": {"type": "none"}, "capabilities": {"iotEdge": true}, "version": 2},
                "modules": {"$edgeHub": {"identity": {"managedBy": "iotEdge"}, "twin": {"properties": {"desired": {"n": 1}}}}},
                "twin": {"properties": {"desired": {}}, "tags": {"site": "north"}},
            },
            "lamp": {"identity": {"status": "disabled", "capabilities": {"iotEdge": false}}, "parent": "gate", "twin": {}},
        },
    });
    for text in [
        state.to_string(),
        serde_json::to_string_pretty(&state).unwrap(),
    ] {
        let names: Vec<String> = ids(&text).into_iter().map(|(_, id)| id).collect();
        assert_eq!(names, ["gate", "gate", "lamp"]);
        let mut documents = Documents::default();
        documents.push(&text);
        documents.end();
        let mut lines = Vec::new();
        while let Some(Found::Document(document)) = documents.next_found().unwrap() {
            lines.push(serde_json::from_str::<Value>(&document.text).unwrap());
        }
        assert_eq!(documents.passed_over(), ["arm", "configurations"]);
        assert_eq!(lines[0]["tags"], json!({"site": "north"}));
        assert_eq!(lines[0]["deviceScope"], lines[2]["deviceScope"]);
        assert_eq!(lines[0]["version"], Value::Null);
        assert_eq!(lines[1]["moduleId"], "$edgeHub");
        assert_eq!(lines[1]["properties"]["desired"], json!({"n": 1}));
        assert_eq!(lines[2]["status"], "disabled");
    }
}

#[test]
fn input_that_would_be_misread_yields_one_error() {
    let state = "{\"devices\":{\"a\":{\"identity\":{}}}}\n";
    let joined = state.repeat(3);
    for (text, devices, cause) in [
        (",id,statusReason\n0,a,\n", 0, NotJson::UnnamedColumn),
        ("{\"devices\": [{\"id\":\"a\"}]}", 0, NotJson::WrappedList),
        (joined.as_str(), 1, NotJson::MoreBehind),
    ] {
        for chunk_size in [3, usize::MAX] {
            let (ids, errors) = parse_chunked(text, chunk_size).unwrap();
            assert_eq!((ids.len(), errors.len()), (devices, 1), "{text}");
            assert_eq!(errors[0].cause, cause, "{text}");
        }
    }
}

proptest! {
    #[test]
    fn arbitrary_text_never_panics_or_hangs(
        text in "[a{}\\[\\]\",;:\\\\\n ö]{0,40}",
        chunk_size in 1usize..9,
    ) {
        let _ = parse_chunked(&text, chunk_size);
    }
}
