use serde_json::json;

use super::*;
use crate::twin::{SectionChange, Twin, TwinLimits};

fn configuration(instance: u64, priority: i32, content: serde_json::Value) -> DeviceConfiguration {
    DeviceConfiguration {
        instance,
        schema_version: None,
        labels: BTreeMap::new(),
        kind: ContentKind::Device,
        content: content.to_string(),
        target_condition: "*".into(),
        priority,
        metrics: BTreeMap::new(),
        created_at: Timestamp(instance),
        updated_at: Timestamp(instance),
    }
}

#[derive(Default)]
struct Device {
    twin: Twin,
    applied: Vec<AppliedConfiguration>,
}

impl Device {
    fn write(&mut self, patch: Object) {
        let patch = Patch::new(patch, &Limits::default()).unwrap();
        let update = TwinUpdate {
            desired: Some(SectionChange::Merge(patch)),
            ..TwinUpdate::default()
        };
        let updated = update
            .apply(&self.twin.view(), Timestamp(1), TwinLimits::default())
            .unwrap();
        self.twin = Twin::new(updated.bytes.into()).unwrap();
    }

    fn apply_matches(&mut self, layering: &Layering, ids: &[&str]) -> serde_json::Value {
        let matches = Vec::from_iter(
            layering
                .layers
                .iter()
                .filter(|layer| ids.contains(&layer.id.as_str())),
        );
        let patch;
        (patch, self.applied) =
            layering.reconcile(&matches, &self.applied, self.twin.view().desired);
        self.write(patch);
        assert!(Layering::is_settled(&matches, &self.applied));
        assert!(
            layering
                .reconcile(&matches, &self.applied, self.twin.view().desired)
                .0
                .is_empty()
        );
        serde_json::to_value(self.twin.view().desired).unwrap()
    }
}

#[test]
fn the_highest_priority_sets_each_path_until_it_stops_matching() {
    let all = vec![
        (
            "low".to_owned(),
            configuration(
                1,
                1,
                json!({"properties.desired": {"a": {"x": 1, "y": 1}, "b": 1}}),
            ),
        ),
        (
            "old".to_owned(),
            configuration(2, 5, json!({"properties.desired.b": 2})),
        ),
        (
            "new".to_owned(),
            configuration(
                3,
                5,
                json!({"properties.desired.b": 3, "properties.desired.a.x": 3}),
            ),
        ),
    ];
    let layering = Layering::new(all.clone(), Vec::new());
    let mut device = Device::default();
    device.write(serde_json::from_str(r#"{"own": true, "a": {"z": 0}}"#).unwrap());
    assert_eq!(
        device.apply_matches(&layering, &["low", "old", "new"]),
        json!({"own": true, "a": {"x": 3, "y": 1}, "b": 3})
    );
    let statuses = Vec::from_iter(
        device
            .applied
            .iter()
            .map(|item| (item.id.as_str(), item.status)),
    );
    use ConfigurationStatus::{Applied, Targeted};
    assert_eq!(
        statuses,
        [("new", Applied), ("old", Targeted), ("low", Applied)]
    );

    device.write(serde_json::from_str(r#"{"b": "by hand"}"#).unwrap());
    let owners = Layering::explain(
        &Vec::from_iter(&layering.layers),
        device.twin.view().desired,
    );
    let owners = Vec::from_iter(owners.iter().map(|item| {
        (
            &item.path[19..],
            item.configuration.as_str(),
            item.is_current,
            item.overridden.len(),
        )
    }));
    assert_eq!(
        owners,
        [
            ("a", "low", true, 0),
            ("a.x", "new", true, 1),
            ("b", "new", false, 2)
        ]
    );

    assert_eq!(
        device.apply_matches(&layering, &["new"]),
        json!({"own": true, "a": {"x": 3}, "b": 3})
    );
    assert_eq!(
        device.apply_matches(&layering, &["old"]),
        json!({"own": true, "b": 2})
    );
    let applied = device.applied.clone();
    assert_eq!(
        device.apply_matches(&Layering::new(all[..1].to_vec(), Vec::new()), &[]),
        json!({"own": true, "b": 2})
    );
    device.applied = applied;
    assert_eq!(
        device.apply_matches(&Layering::new(Vec::new(), vec![2]), &[]),
        json!({"own": true})
    );
}

#[test]
fn an_invalid_configuration_is_refused_with_its_cause() {
    let base = configuration(1, 0, json!({"properties.desired.a": 1}));
    let with_condition = |condition: &str| DeviceConfiguration {
        target_condition: condition.into(),
        ..base.clone()
    };
    let with_metrics = |count| DeviceConfiguration {
        metrics: (0..count)
            .map(|number: usize| (number.to_string(), "SELECT deviceId FROM devices".into()))
            .collect(),
        ..base.clone()
    };
    for accepted in [
        with_condition(""),
        with_condition("tags.owner = 'O''Neil'"),
        with_metrics(MAX_CONFIGURATION_METRICS),
    ] {
        assert_eq!(accepted.validate(), Ok(()));
    }
    for (refused, cause) in [
        (with_condition("tags.a = 1 AND"), "line 1, column 15"),
        (
            with_condition("tags.a = 1 GROUP BY tags.b"),
            "the end of the condition",
        ),
        (
            with_condition("properties.desired.a = 1"),
            "must not depend on properties.desired",
        ),
        (
            with_condition("connectionState = 'Connected'"),
            "must not depend on connectionState",
        ),
        (
            with_condition("FROM devices.modules WHERE moduleId = 'm'"),
            "need a condition on devices",
        ),
        (
            with_metrics(MAX_CONFIGURATION_METRICS + 1),
            "at most 5 metrics",
        ),
        (
            configuration(1, 0, json!({"tags.a": 1})),
            "invalid content key \"tags.a\"",
        ),
        (
            configuration(1, 0, json!({"properties.desired": {}})),
            "at least one path",
        ),
        (
            configuration(1, 0, json!({"properties.desired.a b": 1})),
            "no twin can hold",
        ),
    ] {
        let error = refused
            .validate()
            .and_then(|()| refused.patch(&Limits::default()))
            .unwrap_err();
        assert!(error.to_string().contains(cause), "{error}");
    }
}

#[test]
fn an_invalidated_configuration_needs_reconciling_and_its_values_are_still_removable() {
    let base = configuration(1, 1, json!({"properties.desired.b": 2}));
    let layering = Layering::new(vec![("base".to_owned(), base)], Vec::new());
    let mut device = Device::default();
    device.apply_matches(&layering, &["base"]);
    device.applied[0].invalidate();
    assert!(!Layering::is_settled(
        &[&layering.layers[0]],
        &device.applied
    ));
    assert_eq!(device.apply_matches(&layering, &[]), json!({}));
}

#[test]
fn a_changed_path_is_sent_whole_and_a_component_with_its_marker() {
    let content = |version: u32| {
        json!({
            "properties.desired.firmware": {"version": version, "uri": "u"},
            "properties.desired.th.target": version,
            "properties.desired.same": 1,
        })
    };
    let all = vec![
        ("low".to_owned(), configuration(1, 1, content(1))),
        ("high".to_owned(), configuration(2, 2, content(2))),
    ];
    let layering = Layering::new(all, Vec::new());
    let mut device = Device::default();
    device.write(serde_json::from_str(r#"{"th": {"__t": "c", "mode": "eco"}}"#).unwrap());
    device.apply_matches(&layering, &["low"]);
    let matches = Vec::from_iter(&layering.layers);
    let (patch, _) = layering.reconcile(&matches, &device.applied, device.twin.view().desired);
    let expected = json!({"firmware": {"version": 2, "uri": "u"}, "th": {"__t": "c", "target": 2}});
    assert_eq!(patch, serde_json::from_value::<Object>(expected).unwrap());
}

#[test]
fn a_configuration_is_applied_only_while_the_twin_has_its_values() {
    use ConfigurationStatus::{Applied, Targeted};
    let base = configuration(1, 1, json!({"properties.desired.b": 2}));
    let layering = Layering::new(vec![("base".to_owned(), base)], Vec::new());
    let matches = Vec::from_iter(&layering.layers);
    let mut device = Device::default();
    device.apply_matches(&layering, &["base"]);
    for (write, status) in [
        (json!({"own": 1}), Applied),
        (json!({"b": null}), Targeted),
        (json!({"b": 2}), Applied),
        (json!({"b": 3}), Targeted),
    ] {
        device.write(serde_json::from_value(write).unwrap());
        Layering::refresh(&matches, &mut device.applied, device.twin.view().desired);
        assert_eq!(device.applied[0].status, status);
        assert!(Layering::is_settled(&matches, &device.applied));
    }
    device.applied[0].invalidate();
    assert!(!Layering::is_settled(&matches, &device.applied));
}

#[test]
fn content_with_too_many_objects_is_refused_before_parsing() {
    assert_eq!(count_objects(r#"{ "a": [{}, {"b": "\"{"}, "{"] }"#), 2);
    let content = |count| {
        format!(
            r#"{{"properties.desired.a":[{}0]}}"#,
            r#"{"a":0},"#.repeat(count)
        )
    };
    let limits = Limits::default();
    ContentKind::Device
        .check_size(&content(3000), &limits)
        .unwrap();
    for (kind, content, cause) in [
        (ContentKind::Device, content(100_000), "100001 objects"),
        (
            ContentKind::Modules,
            format!(r#"{{"m":{}}}"#, content(100_000)),
            "100001 objects",
        ),
        (ContentKind::Device, content(200_000), "at most 1048576"),
    ] {
        let error = kind.check_size(&content, &limits).unwrap_err().to_string();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn thousands_of_overridden_paths_are_explained() {
    let layer = |priority: u8| {
        let paths = (0..3000).map(|number| (format!("properties.desired.p{number}"), true));
        (
            priority.to_string(),
            configuration(priority.into(), priority.into(), paths.collect()),
        )
    };
    let layering = Layering::new(vec![layer(1), layer(2), layer(3)], Vec::new());
    let mut device = Device::default();
    device.apply_matches(&layering, &["1", "2", "3"]);
    device.write(serde_json::from_value(json!({"p7": false})).unwrap());
    let owners = Layering::explain(
        &Vec::from_iter(&layering.layers),
        device.twin.view().desired,
    );
    assert_eq!(owners.len(), 3000);
    for owner in owners {
        assert_eq!(owner.overridden, ["2", "1"]);
        assert_eq!(owner.is_current, owner.path != "properties.desired.p7");
    }
}

#[test]
fn a_configuration_with_empty_content_is_valid_with_a_warning() {
    let empty = configuration(1, 0, json!({}));
    empty.validate().unwrap();
    empty.patch(&Limits::default()).unwrap();
    assert_eq!(empty.warnings().len(), 1);
    let ordinary = configuration(1, 0, json!({"properties.desired.a": {}}));
    assert_eq!(ordinary.warnings(), [""; 0]);
}
