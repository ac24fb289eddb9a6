use super::*;
use crate::json;

fn read(json: &str, replace: bool) -> Result<TwinChange, ApiError> {
    let request: TwinRequest = json::UnknownFields::Ignore.read("the body", json)?;
    request.into_change(replace, Precondition::None, &Limits::default())
}

fn patch(json: &str) -> Patch {
    Patch::new(serde_json::from_str(json).unwrap(), &Limits::default()).unwrap()
}

#[test]
fn an_absent_section_is_kept_and_a_null_one_is_cleared() {
    for json in ["{}", r#"{"properties":null}"#, r#"{"properties":{}}"#] {
        let change = read(json, false).unwrap();
        assert_eq!((change.tags, change.desired), (None, None), "{json}");
    }
    let change = read(r#"{"tags":null,"properties":{"desired":null}}"#, false).unwrap();
    assert_eq!(change.tags, Some(SectionChange::Clear));
    assert_eq!(change.desired, Some(SectionChange::Clear));
}

#[test]
fn patch_merges_and_put_replaces() {
    let json = r#"{"tags":{"a":1},"properties":{"desired":{"b":null}}}"#;
    let merged = read(json, false).unwrap();
    assert_eq!(merged.tags, Some(SectionChange::Merge(patch(r#"{"a":1}"#))));
    let replaced = read(json, true).unwrap();
    let desired = SectionChange::Replace(patch(r#"{"b":null}"#));
    assert_eq!((replaced.replace, replaced.desired), (true, Some(desired)));
    let emptied = read(r#"{"tags":null}"#, true).unwrap();
    assert_eq!(emptied.tags, Some(SectionChange::Replace(patch("{}"))));
}

#[test]
fn read_only_fields_are_ignored() {
    let change = read(
        r#"{"deviceId":"x","etag":"e","version":9,"status":"disabled","tags":{"$version":1,"a":1},
            "properties":{"reported":{"not.a.key":[null]},"desired":{"$metadata":{},"$version":4}}}"#,
        false,
    )
    .unwrap();
    assert_eq!(change.tags, Some(SectionChange::Merge(patch(r#"{"a":1}"#))));
    assert_eq!(change.desired, Some(SectionChange::Merge(patch("{}"))));
}

#[test]
fn the_error_names_an_invalid_twin_key() {
    let refused = read(r#"{"properties":{"desired":{"a":{"b.c":1}}}}"#, false).unwrap_err();
    assert_eq!(refused.code().number, 400_004);
    let text = refused.to_string();
    assert!(
        text.contains("properties.desired") && text.contains("`a.b.c`"),
        "{text}"
    );
}

#[test]
fn sections_are_objects() {
    for json in [
        r#"{"tags":[]}"#,
        r#"{"tags":1}"#,
        r#"{"properties":{"desired":"x"}}"#,
    ] {
        assert!(read(json, false).is_err(), "{json}");
    }
}
