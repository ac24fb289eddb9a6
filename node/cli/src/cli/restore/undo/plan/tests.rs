use super::*;

fn device(key: &str, status: &str, level: u8) -> Value {
    json!({
        "id": "lamp", "eTag": key, "twinETag": level, "status": status, "authentication": key,
        "properties": {"desired": {"level": level, "$version": level}, "reported": {"level": level}},
    })
}

fn lines(step: Step, scope: Scope, saved: &[Value], current: &[Value]) -> Vec<Value> {
    let policy = Policy {
        scope,
        force: false,
        is_dry_run: false,
    };
    let changes = plan(step, policy, saved, current);
    changes
        .into_iter()
        .filter_map(|change| change.line)
        .collect()
}

#[test]
fn an_update_is_conditional_and_keeps_revocations() {
    let saved = [device("old", "enabled", 1)];
    let current = [device("new", "disabled", 2)];
    for scope in [Scope::Twins, Scope::Settings] {
        let line = lines(Step::Devices, scope, &saved, &current).remove(0);
        assert_eq!(line["importMode"], "updateIfMatchETag");
        assert_eq!(line["eTag"], "new");
        assert_eq!(line["twinETag"], 2);
        assert_eq!(line["status"], "disabled");
        assert!(line["authentication"].is_null());
        assert_eq!(line["properties"], json!({"desired": {"level": 1}}));
        assert!(lines(Step::Devices, scope, &saved, &[]).is_empty());
        assert!(lines(Step::Devices, scope, &saved, &saved).is_empty());
    }
}

#[test]
fn a_login_is_restored_after_an_interruption_but_not_after_its_removal() {
    let removed = [device("old", "enabled", 1)];
    let mut saved = removed.clone();
    saved[0]["mqtt"] = json!({"primaryPasswordHash": "hash"});
    let run = |step, current: &[Value]| lines(step, Scope::Missing, &saved, current);
    assert!(run(Step::Devices, &removed).is_empty());

    let mut created = run(Step::Devices, &[]);
    assert_eq!(run(Step::Finish, &created)[0]["status"], "enabled");
    created[0]["mqtt"] = Value::Null;
    assert!(run(Step::Finish, &created).is_empty());
    assert_eq!(run(Step::Devices, &created)[0]["mqtt"], saved[0]["mqtt"]);
}

#[test]
fn a_device_that_was_registered_again_gets_no_old_modules() {
    let saved = [
        device("old", "enabled", 1),
        json!({"id": "lamp", "moduleId": "dimmer"}),
    ];
    let other = [device("new", "enabled", 1)];
    assert!(lines(Step::Modules, Scope::Missing, &saved, &other).is_empty());
    assert_eq!(
        lines(Step::Modules, Scope::Missing, &saved, &saved[..1]).len(),
        1
    );
}
