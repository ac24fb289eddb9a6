use roost_model::ErrorCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::*;
use crate::dto::{
    CheckpointRequest, DeviceRequest, ImportRequest, JoinRequest, ModuleRequest, PolicyRequest,
    QueryRequest, RegenerateKeysRequest, TwinRequest, extra_members,
};
use crate::route::method::MethodRequest;

fn refusal<T: DeserializeOwned>(json: &str) -> String {
    let refused = read::<T>("the body", json).map(drop).unwrap_err();
    assert_eq!(refused.code().number, ErrorCode::ArgumentInvalid.number());
    refused.text().to_owned()
}

#[test]
fn a_member_that_nobody_knows_is_refused_by_its_path() {
    let cases = [
        (
            refusal::<DeviceRequest>(r#"{"authentication":{"symetricKey":null}}"#),
            "`authentication.symetricKey` is not known here: did you mean `symmetricKey`?",
        ),
        (
            refusal::<ModuleRequest>(r#"{"primaryKey":"x"}"#),
            "`primaryKey` is not known here: did you mean `authentication.symmetricKey.primaryKey`?",
        ),
        (
            refusal::<Vec<ImportRequest>>(r#"[{"id":"a"},{"id":"b","ImportModee":"delete"}]"#),
            "`[1].ImportModee` is not known here: did you mean `importMode`?",
        ),
        (
            refusal::<ImportRequest>(r#"{"deviceId":"a"}"#),
            "`deviceId` is not known here: did you mean `id`?",
        ),
        (
            refusal::<TwinRequest>(r#"{"desired":{"x":1}}"#),
            "`desired` is not known here: did you mean `properties.desired`?",
        ),
        (
            refusal::<TwinRequest>(r#"{"x":1}"#),
            "`x` is not known here: there is tags, properties",
        ),
        (
            refusal::<QueryRequest>(r#"{"sql":"SELECT *"}"#),
            "`sql` is not known here: there is query",
        ),
        (
            refusal::<RegenerateKeysRequest>(r#"{"devices":[{"id":"a"},{"Device":"b"}]}"#),
            "`devices[1].Device` is not known here: there is id, moduleId",
        ),
    ];
    for (told, expected) in cases {
        assert_eq!(told, expected);
    }
    for told in [
        refusal::<MethodRequest>(r#"{"methodname":"m","paylod":1}"#),
        refusal::<PolicyRequest>(r#"{"right":"ServiceConnect"}"#),
        refusal::<CheckpointRequest>(r#"{"sequence_nr":1}"#),
        refusal::<JoinRequest>(r#"{"id":1,"adress":"a:1"}"#),
    ] {
        assert!(told.contains("did you mean"), "{told}");
    }
}

#[test]
fn letter_case_does_not_matter_and_the_same_member_twice_does() {
    let lower: DeviceRequest = read("", r#"{"deviceId":"a","statusReason":"b"}"#).unwrap();
    let upper: DeviceRequest = read("", r#"{"DeviceID":"a","STATUSREASON":"b"}"#).unwrap();
    assert_eq!(format!("{lower:?}"), format!("{upper:?}"));
    for json in [
        r#"{"status":"disabled","Status":"enabled"}"#,
        r#"{"status":"disabled","status":"disabled"}"#,
    ] {
        let told = refusal::<DeviceRequest>(json);
        assert!(
            told.starts_with("`status` is there more than once"),
            "{told}"
        );
    }
}

#[test]
fn members_that_sdks_send_back_are_passed_over() {
    fn check<T: DeserializeOwned>(name: &str) {
        let names = extra_members(name).passed_over.iter().copied().flatten();
        let members: Vec<String> = names
            .map(|name| format!(r#""{name}":[{{"a":null}}]"#))
            .collect();
        assert!(!members.is_empty(), "{name}");
        let json = format!("{{{}}}", members.join(","));
        read::<T>("the body", &json).unwrap();
    }
    check::<DeviceRequest>("DeviceRequest");
    check::<ModuleRequest>("ModuleRequest");
    check::<ImportRequest>("ImportRequest");
    check::<TwinRequest>("TwinRequest");
    check::<MethodRequest>("MethodRequest");
    check::<PolicyRequest>("PolicyRequest");
    check::<CheckpointRequest>("CheckpointRequest");
}

/// As `new Device()` of `azure-iothub` is written: the keys stand there twice.
#[test]
fn the_keys_that_the_node_sdk_repeats_are_read_once() {
    let keys = r#"{"primaryKey":"a","secondaryKey":"b"}"#;
    let json = format!(
        r#"{{"deviceId":"d","authentication":{{"symmetricKey":{keys},"SymmetricKey":{keys}}}}}"#
    );
    read::<DeviceRequest>("the body", &json).unwrap();
}

#[test]
fn users_names_are_their_own() {
    let json = r#"{"tags":{"Status":1,"status":2},"properties":{"desired":{"x":{"Y":1}}}}"#;
    read::<TwinRequest>("the body", json).unwrap();
}

#[test]
fn a_whole_number_that_would_lose_digits_is_refused_unless_it_is_passed_on() {
    let told = refusal::<TwinRequest>(r#"{"tags":{"iccid":89490200001234567890}}"#);
    assert!(told.contains("tags.iccid"), "{told}");
    let json = r#"{"methodName":"m","payload":89490200001234567890}"#;
    read_to_pass_on::<MethodRequest>("the body", json).unwrap();
}

#[test]
fn an_object_is_no_list_and_nothing_follows_a_document() {
    for json in [r#"["a"]"#, "7", "{} {}", "{", ""] {
        let refused = read::<DeviceRequest>("the body", json)
            .map(drop)
            .unwrap_err();
        assert_eq!(refused.code().number, 400_012, "{json}");
    }
}

#[test]
fn a_body_may_be_a_file_that_windows_saved() {
    #[derive(Debug, Deserialize)]
    struct City {
        name: String,
    }
    let json = r#"{"name":"Köln"}"#;
    let wide = json.encode_utf16().flat_map(u16::to_le_bytes).collect();
    let marked = ["\u{feff}", json].concat().into_bytes();
    for body in [json.as_bytes().to_vec(), wide, marked] {
        let city: City = read("the body", &text(&body).unwrap()).unwrap();
        assert_eq!(city.name, "Köln");
    }
    let told = text(b"{\"name\":\"K\xf6ln\"}").unwrap_err();
    assert!(told.text().contains("ANSI"), "{told}");
}
