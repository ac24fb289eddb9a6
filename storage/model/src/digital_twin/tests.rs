use super::*;
use crate::limits::Limits;
use crate::time::Timestamp;
use crate::twin::{Object, Patch, SectionChange, Twin, TwinUpdate};

fn merged(twin: &Twin, desired: Object, reported: Value) -> Twin {
    let limits = Limits::default();
    let change = |object| Some(SectionChange::Merge(Patch::new(object, &limits).unwrap()));
    let update = TwinUpdate {
        tags: None,
        desired: change(desired),
        reported: change(serde_json::from_value(reported).unwrap()),
    };
    let updated = update.apply(&twin.view(), Timestamp(1000), (&limits).into());
    Twin::new(updated.unwrap().bytes.into()).unwrap()
}

fn patched(twin: &Twin, operations: Value) -> Twin {
    merged(
        twin,
        desired_patch(&twin.view(), &operations).unwrap(),
        json!({}),
    )
}

fn digital_twin(twin: &Twin) -> Value {
    view(&"d".parse().unwrap(), "dtmi:a;1", &twin.view())
}

#[test]
fn properties_acknowledgements_and_components_are_shown() {
    let reported =
        json!({"serial": "x", "fan": {"__t": "c", "speed": {"value": 2, "ac": 200, "av": 2}}});
    let twin = merged(&Twin::default(), Object::default(), reported);
    let view = digital_twin(&patched(
        &twin,
        json!([{"op": "add", "path": "/fan/speed", "value": 3}]),
    ));
    assert_eq!(
        (&view["serial"], &view["fan"]["speed"]),
        (&json!("x"), &json!(2))
    );
    let speed = &view["fan"]["$metadata"]["speed"];
    assert_eq!(
        (&speed["desiredValue"], &speed["ackCode"]),
        (&json!(3), &json!(200))
    );
    assert_eq!(view["$metadata"]["$model"], "dtmi:a;1");
    assert!(view["fan"].get("__t").is_none());
}

#[test]
fn a_value_replaces_the_whole_property_or_component() {
    let put = |value| json!([{"op": "replace", "path": "/fan", "value": value}]);
    let before = patched(&Twin::default(), put(json!({"$metadata": {}, "speed": 1})));
    let after = patched(&before, put(json!({"$metadata": {}, "mode": "eco"})));
    assert_eq!(
        to_json(after.view().desired),
        json!({"fan": {"__t": "c", "mode": "eco"}})
    );
    let paths = Vec::from_iter(
        diff(&digital_twin(&before), &digital_twin(&after))
            .into_iter()
            .map(|operation| operation["path"].clone()),
    );
    assert_eq!(paths, ["/fan/$metadata/speed", "/fan/$metadata/mode"]);
}

#[test]
fn other_operations_paths_and_names_are_refused() {
    let twin = patched(
        &Twin::default(),
        json!([{"op": "add", "path": "/map", "value": {"a": 1}}]),
    );
    for (operation, path, cause) in [
        ("move", "/a", "op must be"),
        ("add", "/a/b/c", "path must be"),
        ("add", "/a_", "the name"),
        ("add", "/map/a", "replace the whole property"),
    ] {
        let patch = json!([{"op": operation, "path": path, "value": 1}]);
        let error = desired_patch(&twin.view(), &patch).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn a_component_without_its_marker_keeps_its_other_desired_values() {
    let with_desired = |value: Value| {
        let desired = serde_json::from_value(json!({"th": value})).unwrap();
        merged(&Twin::default(), desired, json!({"th": {"__t": "c"}}))
    };
    let add = json!([{"op": "add", "path": "/th/target", "value": 22}]);
    assert!(desired_patch(&with_desired(json!(5)).view(), &add).is_err());
    let after = patched(&with_desired(json!({"target": 21, "mode": "eco"})), add);
    assert_eq!(
        to_json(after.view().desired),
        json!({"th": {"__t": "c", "target": 22, "mode": "eco"}})
    );
}

#[test]
fn the_last_of_many_operations_on_one_path_wins() {
    let value = Value::from_iter((0..20_000).map(|number| (format!("p{number}"), 1)));
    let mut operations = vec![json!({"op": "remove", "path": "/a"}); 24_000];
    operations.push(json!({"op": "add", "path": "/a", "value": value}));
    let patch = desired_patch(&Twin::default().view(), &operations.into()).unwrap();
    let expected: Object = serde_json::from_value(json!({"a": value})).unwrap();
    assert!(patch == expected);
}
