use roost_admin::{JoinNode, PolicyRequest};
use roost_model::ErrorCode;
use serde::Deserialize;
use serde::de::DeserializeOwned;

use super::*;
use crate::dto::{
    CheckpointRequest, DeviceRequest, ImportRequest, ModuleRequest, QueryRequest,
    RegenerateKeysRequest, TwinRequest, extra_members,
};
use crate::route::method::MethodRequest;

fn refusal<T: DeserializeOwned>(json: &str) -> String {
    let refused = read::<T>("the body", json).map(drop).unwrap_err();
    assert_eq!(refused.code().number, ErrorCode::ArgumentInvalid.number());
    refused.text().to_owned()
}

#[test]
fn extension_routes_refuse_an_unknown_field_and_name_its_path() {
    let cases = [
        (
            refusal::<ImportRequest>(r#"{"authentication":{"symetricKey":null}}"#),
            "`authentication.symetricKey` is not known here: did you mean `symmetricKey`?",
        ),
        (
            refusal::<ImportRequest>(r#"{"primaryKey":"x"}"#),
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
            refusal::<ImportRequest>(r#"{"properties":{"x":1}}"#),
            "`properties.x` is not known here: expected one of desired, reported",
        ),
    ];
    for (message, expected) in cases {
        assert_eq!(message, expected);
    }
    for message in [
        refusal::<PolicyRequest>(r#"{"right":"ServiceConnect"}"#),
        refusal::<CheckpointRequest>(r#"{"sequence_nr":1}"#),
        refusal::<JoinNode>(r#"{"id":1,"adress":"a:1"}"#),
    ] {
        assert!(message.contains("did you mean"), "{message}");
    }
}

fn lenient<T: DeserializeOwned + std::fmt::Debug>(json: &str) -> Result<String, String> {
    let read = UnknownFields::Ignore.read::<T>("the body", json);
    read.map(|read| format!("{read:?}"))
        .map_err(|error| error.text().to_owned())
}

#[test]
fn routes_of_iot_hub_ignore_unknown_fields_at_any_depth() {
    fn check<T: DeserializeOwned + std::fmt::Debug>(template: &str) {
        let own = r#""location":{"a":[1,null]},"iccid":89490200001234567890,"Statuss":1,"#;
        let plain = lenient::<T>(&template.replace('+', "")).unwrap();
        assert_eq!(lenient::<T>(&template.replace('+', own)), Ok(plain));
    }
    let identity = r#"{+"authentication":{+"symmetricKey":{+"primaryKey":"a"}}}"#;
    check::<DeviceRequest>(identity);
    check::<ModuleRequest>(identity);
    check::<Vec<ImportRequest>>(r#"[{+"id":"a","capabilities":{+"iotEdge":true}}]"#);
    check::<TwinRequest>(r#"{+"properties":{+"desired":{"x":1}}}"#);
    check::<MethodRequest>(r#"{+"methodName":"m"}"#);
    check::<QueryRequest>(r#"{+"query":"q"}"#);
    check::<RegenerateKeysRequest>(r#"{+"devices":[{+"id":"a"}]}"#);
    let kept = r#"{"n":89490200001234567890,"tags":{"iccid":89490200001234567890}}"#;
    let message = lenient::<TwinRequest>(kept).unwrap_err();
    assert!(message.contains("tags.iccid"), "{message}");
}

#[test]
fn a_misspelt_import_mode_is_refused_everywhere() {
    for name in ["ImportModee", "import_mode", "imprtMode", "mode"] {
        let json = format!(r#"[{{"id":"a"}},{{"{name}":"delete","id":"b"}}]"#);
        let message = format!("`[1].{name}` is not known here: did you mean `importMode`?");
        assert_eq!(lenient::<Vec<ImportRequest>>(&json), Err(message));
    }
    for json in [
        r#"{"id":"a","importDate":"today","importMode":"create"}"#,
        r#"{"id":"a","mode":"eco"}"#,
    ] {
        lenient::<ImportRequest>(json).unwrap();
    }
}

#[test]
fn fields_are_case_insensitive_and_duplicates_are_refused() {
    let lower: DeviceRequest = read("", r#"{"deviceId":"a","statusReason":"b"}"#).unwrap();
    let upper: DeviceRequest = read("", r#"{"DeviceID":"a","STATUSREASON":"b"}"#).unwrap();
    assert_eq!(format!("{lower:?}"), format!("{upper:?}"));
    for json in [
        r#"{"status":"disabled","Status":"enabled"}"#,
        r#"{"status":"disabled","status":"disabled"}"#,
    ] {
        let message = refusal::<DeviceRequest>(json);
        assert!(
            message.starts_with("`status` appears more than once"),
            "{message}"
        );
    }
}

#[test]
fn read_only_fields_from_sdks_are_ignored() {
    fn check<T: DeserializeOwned>(name: &str) {
        let names = extra_members(name).ignored.iter();
        let fields: Vec<String> = names
            .map(|name| format!(r#""{name}":[{{"a":null}}]"#))
            .collect();
        assert!(!fields.is_empty(), "{name}");
        let json = format!("{{{}}}", fields.join(","));
        read::<T>("the body", &json).unwrap();
    }
    check::<ImportRequest>("ImportRequest");
    check::<PolicyRequest>("PolicyRequest");
    check::<CheckpointRequest>("CheckpointRequest");
}

/// `new Device()` of `azure-iothub` serializes the keys twice.
#[test]
fn the_keys_that_the_node_sdk_repeats_are_read_once() {
    let keys = r#"{"primaryKey":"a","secondaryKey":"b"}"#;
    let json = format!(
        r#"{{"deviceId":"d","authentication":{{"symmetricKey":{keys},"SymmetricKey":{keys}}}}}"#
    );
    read::<DeviceRequest>("the body", &json).unwrap();
}

#[test]
fn user_defined_names_are_not_checked() {
    let json = r#"{"tags":{"Status":1,"status":2},"properties":{"desired":{"x":{"Y":1}}}}"#;
    read::<TwinRequest>("the body", json).unwrap();
}

#[test]
fn an_oversized_integer_is_refused_unless_forwarded_verbatim() {
    let message = refusal::<TwinRequest>(r#"{"tags":{"iccid":89490200001234567890}}"#);
    assert!(message.contains("tags.iccid"), "{message}");
    let json = r#"{"methodName":"m","payload":89490200001234567890}"#;
    UnknownFields::Ignore
        .read_verbatim::<MethodRequest>("the body", json)
        .unwrap();
}

#[test]
fn arrays_for_objects_and_trailing_data_are_refused() {
    for json in [r#"["a"]"#, "7", "{} {}", "{", ""] {
        let refused = read::<DeviceRequest>("the body", json)
            .map(drop)
            .unwrap_err();
        assert_eq!(refused.code().number, 400_012, "{json}");
    }
}

#[test]
fn a_body_may_be_utf16_or_have_a_byte_order_mark() {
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
    let message = text(b"{\"name\":\"K\xf6ln\"}").unwrap_err();
    assert!(message.text().contains("ANSI"), "{message}");
}

#[test]
fn a_value_of_the_wrong_type_is_named_by_its_path() {
    let message = |json| {
        let read = read::<roost_model::routing::Routing>("the body", json);
        read.unwrap_err().text().to_owned()
    };
    let not_a_number = message(r#"{"endpoints":{"http":[{},{"maxBatchSize":"many"}]}}"#);
    let expected =
        "`endpoints.http[1].maxBatchSize` in the body cannot be read: expected a whole number";
    assert!(not_a_number.starts_with(expected), "{not_a_number}");
    let mistyped = message(r#"{"routes":[{"isEnabled":"yes"}]}"#);
    assert!(
        mistyped.starts_with("`routes[0].isEnabled` in the body"),
        "{mistyped}"
    );
    assert!(message(r#"{"routes":[{"#).starts_with("the body cannot be read"));
}

#[test]
fn too_many_objects_are_refused_before_they_are_parsed() {
    let unfinished = format!(r#"{{"tags":{{"a":[{}"#, r#"{"a":0},"#.repeat(100_000));
    let body = UnknownFields::Refuse.read_body::<serde_json::Value>(unfinished.as_bytes());
    assert!(body.unwrap_err().text().contains("more than 50000 objects"));
    let (_, line) = crate::import::operation(&unfinished, &roost_model::Limits::default(), true);
    assert!(line.is_err_and(|error| error.text().contains("100002 objects")));
}
