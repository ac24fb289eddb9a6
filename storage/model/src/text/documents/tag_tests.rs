use serde_json::{Value, json};

use super::{Documents, Found};
use crate::text::decode;

/// Returns the document or error of each row, or the error of the header.
fn rows(text: &str) -> Result<Vec<Value>, String> {
    rows_by(None, text)
}

fn rows_by(id_column: Option<&str>, text: &str) -> Result<Vec<Value>, String> {
    let mut documents = Documents::of_devices(id_column.map(str::to_owned));
    documents.push(text);
    documents.end();
    let mut rows = Vec::new();
    while let Some(found) = documents
        .next_found()
        .map_err(|error| documents.explain(&error))?
    {
        rows.push(match found {
            Found::Document(document) => serde_json::from_str(&document.text).unwrap(),
            Found::Fault(fault) => fault.to_string().into(),
        });
    }
    Ok(rows)
}

#[test]
fn tag_columns_are_read_as_spreadsheets_save_them() {
    let table = "id,site,Tags.location.floor,Serial number\r\na,Köln,01,1.10\r\nb,,,\r\n";
    let utf16 = |text: String| Vec::from_iter(text.encode_utf16().flat_map(u16::to_le_bytes));
    let tags = json!({"site": "Köln", "location": {"floor": "01"}, "Serial_number": "1.10"});
    let expected = [json!({"id": "a", "tags": tags}), json!({"id": "b"})];
    for bytes in [
        table.as_bytes().to_vec(),
        format!("\u{feff}{}", table.replace(',', ";")).into_bytes(),
        format!("\u{feff}sep=;\r\n{}", table.replace(',', ";")).into_bytes(),
        table.replace("\r\n", "\r").into_bytes(),
        utf16(format!("\u{feff}{}", table.replace(',', "\t"))),
    ] {
        let text = decode(&bytes).unwrap();
        assert_eq!(rows(&text).unwrap(), expected, "{text}");
    }
}

#[test]
fn a_json_column_gives_numbers_booleans_and_objects() {
    let table = "id;floor:json;tags.indoor:JSON;tags.a;tags.a.b\na;2;TRUE;;x\nb;\"\"\"2\"\"\";;x;\nc;2,5;;;\nd;;;x;y\n";
    let found = rows(table).unwrap();
    let tags = json!({"floor": 2, "indoor": true, "a": {"b": "x"}});
    assert_eq!(found[0]["tags"], tags);
    assert_eq!(found[1]["tags"], json!({"floor": "2", "a": "x"}));
    for (row, expected) in [
        (2, "line 4: tags.floor is 2,5, but must be JSON"),
        (3, "line 5: tags.a.b conflicts"),
    ] {
        let error = found[row].as_str().unwrap();
        assert!(error.starts_with(expected), "{error}");
    }
    let whole = rows("id;tags\na;{\"site\": [1]}\n").unwrap();
    assert_eq!(whole[0]["tags"], json!({"site": [1]}));
}

#[test]
fn a_column_that_may_not_be_meant_as_a_tag_needs_the_prefix() {
    for (name, cause) in [
        ("stauts", "may be a misspelling of status"),
        ("import mod", "may be a misspelling of importMode"),
        ("Passwords", "may hold credentials"),
        ("key", "may hold credentials"),
        ("parent", "other fields need JSON"),
        ("properties.desired.interval", "other fields need JSON"),
    ] {
        let error = rows(&format!("id,{name}\na,x\n")).unwrap_err();
        assert!(error.contains(cause), "{error}");
        assert!(error.ends_with(&format!("name it tags.{name}")), "{error}");
        assert!(rows(&format!("id,tags.{name}\na,x\n")).unwrap()[0]["tags"].is_object());
    }
}

#[test]
fn a_repeated_malformed_or_excess_tag_column_is_refused() {
    let numbered = |count: usize| String::from_iter((0..count).map(|n| format!(",tags.t{n}")));
    assert!(rows(&format!("id{}\n", numbered(500))).is_ok());
    for (columns, cause) in [
        (",site,tags.site".to_owned(), "duplicates"),
        (",tags..site".to_owned(), "is not the path of a tag"),
        (format!(",{}a", "a.".repeat(40)), "is not the path of a tag"),
        (format!(",{}", "a".repeat(257)), "more than 256 bytes"),
        (numbered(501), "at most 500"),
    ] {
        let error = rows(&format!("id{columns}\n")).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn an_exported_list_loses_its_read_only_columns_and_its_guards_against_formulas() {
    let list = "deviceId,authenticationType,connectionState,tags.phone,#note\n'=a,sas,Connected,'+49;'-1,x\n''@b,,,'t,\n";
    let first = json!({"id": "=a", "authentication": {"type": "sas"}, "tags": {"phone": "+49;-1"}});
    let second = json!({"id": "'@b", "tags": {"phone": "'t"}});
    assert_eq!(rows(list).unwrap(), [first, second]);
    let ids = rows("id,connectionState\n'007,\n''a,\n").unwrap();
    assert_eq!(ids, [json!({"id": "007"}), json!({"id": "'a"})]);
    assert_eq!(rows("id\n'=a\n").unwrap(), [json!({"id": "'=a"})]);
}

#[test]
fn a_chosen_column_holds_the_ids_and_final_dots_are_dropped() {
    let table = "ID;Sensor_ID;Serial No.;a.b.:json\n1;a;07;2\n";
    let tags = json!({"ID": "1", "Serial_No": "07", "a": {"b": 2}});
    assert_eq!(
        rows_by(Some("sensor id"), table).unwrap(),
        [json!({"id": "a", "tags": tags})]
    );
    assert_eq!(rows(table).unwrap()[0]["id"], "1");
    assert_eq!(
        rows("id;Inv. No.;Inv. No\na;1;2\n").unwrap()[0]["tags"],
        json!({"Inv_No": "1", "Inv": {"No": "2"}})
    );
    for (chosen, header, cause) in [
        (
            None,
            "Sensor;Name",
            r#""Sensor", "Name", and none is the id"#,
        ),
        (None, "a;AAAAAAAAAAAAAAAAAAAAAA==", "\"AAAA…\""),
        (None, "Pumps\nid;site", "If line 1 is a title, delete it"),
        (None, "Pumps, May\nid,site", "If line 1 is a title"),
        (None, "id;tags.", "is not the path of a tag"),
        (Some("EUI"), "id;Name", "no column \"EUI\""),
        (Some("EUI"), "EUI;Secret.", "may hold credentials"),
        (Some("Password"), "EUI;Password", "may hold credentials"),
    ] {
        let error = rows_by(chosen, header).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn a_dot_that_may_separate_thousands_causes_a_warning() {
    for (table, expected) in [
        ("id;limit:json\na;1.200", Some("write 1200")),
        ("id\tlimit:json\na\t-12.500", Some("write -12500")),
        ("id;limit:json\na;1.25", None),
        ("id;limit:json\na;0.125", None),
        ("id;limit:json\na;1234.125", None),
        ("id;limit\na;1.200", None),
        ("id,limit:json\na,1.200", None),
    ] {
        let mut documents = Documents::default();
        documents.push(table);
        documents.end();
        let Ok(Some(Found::Document(document))) = documents.next_found() else {
            panic!("{table}");
        };
        let advice = document
            .warning
            .as_deref()
            .and_then(|it| it.rsplit(", ").next());
        assert_eq!(advice, expected, "{table}");
    }
}

#[test]
fn the_columns_profile_and_password_are_a_login() {
    let table = "id,Profile,Password,passport,profit\na,device,'=x,7,8\nb,,,,\n";
    let first = json!({
        "id": "a",
        "mqtt": {"profile": "device", "primaryPassword": "'=x"},
        "tags": {"passport": "7", "profit": "8"},
    });
    assert_eq!(rows(table).unwrap(), [first, json!({"id": "b"})]);
}
