//! An import changes only the fields that its lines name.

use reqwest::Method;
use roost_harness::ServiceClient;
use serde_json::{Value, json};

use crate::fixture::owner;

const KEY: &str = "bmV3IGtleSBmb3IgdGhlIGltcG9ydCB0ZXN0cw==";

/// Imports the lines by force, and returns the hub's report.
async fn try_import(hub: &ServiceClient, lines: &[Value]) -> String {
    let body = String::from_iter(lines.iter().map(|line| format!("{line}\n")));
    let request = hub
        .authorized(Method::POST, "/admin/import?force=true")
        .body(body);
    request.send().await.unwrap().text().await.unwrap()
}

/// Imports the lines, and asserts that all succeed.
pub(crate) async fn import(hub: &ServiceClient, lines: &[Value]) {
    let report = try_import(hub, lines).await;
    let expected = format!(
        r#""type":"result","line":{0},"succeeded":{0},"failed":0"#,
        lines.len()
    );
    assert!(report.contains(&expected), "{report}");
}

async fn get(hub: &ServiceClient, path: &str) -> Value {
    hub.call(Method::GET, path, None).await.unwrap()
}

/// Returns the status, reason, Edge flag and parent of a device.
async fn state(hub: &ServiceClient, id: &str) -> Value {
    let device = get(hub, &format!("/devices/{id}")).await;
    let edge = &device["capabilities"]["iotEdge"];
    json!([
        device["status"],
        device["statusReason"],
        edge,
        device["parentScopes"][0]
    ])
}

#[tokio::test]
async fn an_import_keeps_the_fields_that_a_line_omits() {
    let hub = &owner(1);
    let edge = json!({"iotEdge": true});
    import(hub, &[json!({"id": "kept-top", "capabilities": edge})]).await;
    let top = get(hub, "/devices/kept-top").await["deviceScope"].take();
    let keys = json!({"symmetricKey": {"primaryKey": KEY, "secondaryKey": KEY}});
    let both = json!({"primaryThumbprint": "A".repeat(64), "secondaryThumbprint": "B".repeat(64)});
    let second = json!({"x509Thumbprint": {"secondaryThumbprint": "C".repeat(64)}});

    println!("later lines of the same request see the earlier ones");
    let lines = [
        json!({"id": "kept-leaf", "status": "disabled", "statusReason": "stolen", "deviceScope": top}),
        json!({"id": "kept-gate", "capabilities": edge, "parentScopes": [top]}),
        json!({"id": "kept-gate", "moduleId": "m", "managedBy": "me", "authentication": {"x509Thumbprint": both}}),
        json!({"id": "kept-leaf", "authentication": keys, "status": null}),
        json!({"id": "kept-gate", "importMode": "update", "status": "disabled"}),
        json!({"id": "kept-gate", "moduleId": "m", "authentication": second}),
    ];
    import(hub, &lines).await;
    assert_eq!(
        state(hub, "kept-leaf").await,
        json!(["disabled", "stolen", false, top])
    );
    assert_eq!(
        state(hub, "kept-gate").await,
        json!(["disabled", null, true, top])
    );
    let leaf = get(hub, "/devices/kept-leaf").await;
    assert_eq!(leaf["authentication"]["symmetricKey"]["primaryKey"], KEY);
    get(hub, "/devices/kept-gate/modules/$edgeHub").await;
    let module = get(hub, "/devices/kept-gate/modules/m").await;
    assert_eq!(module["managedBy"], "me");
    assert_eq!(
        module["authentication"]["x509Thumbprint"],
        json!({"primaryThumbprint": "A".repeat(64), "secondaryThumbprint": "C".repeat(64)})
    );

    println!("a line changes what it names");
    let lines = [
        json!({"id": "kept-leaf", "status": "enabled", "statusReason": null, "deviceScope": null}),
        json!({"id": "kept-gate", "parentScopes": []}),
        json!({"id": "kept-gate", "moduleId": "m", "managedBy": null}),
    ];
    import(hub, &lines).await;
    assert_eq!(
        state(hub, "kept-leaf").await,
        json!(["enabled", null, false, null])
    );
    assert_eq!(
        state(hub, "kept-gate").await,
        json!(["disabled", null, true, null])
    );
    let module = get(hub, "/devices/kept-gate/modules/m").await;
    assert_eq!(module["managedBy"], Value::Null);

    println!("an export, also in the format of release 0.4, restores a device without a parent");
    let export = hub.authorized(Method::GET, "/admin/export").send();
    let export = export.await.unwrap().text().await.unwrap();
    let saved = export
        .lines()
        .find(|line| line.starts_with(r#"{"id":"kept-leaf""#));
    let saved: Value = serde_json::from_str(saved.unwrap()).unwrap();
    let mut earlier = saved.clone();
    for field in ["generationId", "deviceScope", "parentScopes"] {
        earlier.as_object_mut().unwrap().remove(field);
    }
    for line in [saved, earlier] {
        import(
            hub,
            &[json!({"id": "kept-leaf", "statusReason": "moved", "parentScopes": [top]})],
        )
        .await;
        assert_eq!(
            state(hub, "kept-leaf").await,
            json!(["enabled", "moved", false, top])
        );
        import(hub, &[line]).await;
        assert_eq!(
            state(hub, "kept-leaf").await,
            json!(["enabled", null, false, null])
        );
    }

    println!("the bulk call still replaces");
    let bulk = json!([{"id": "kept-gate", "importMode": "update"}]);
    let _: Value = hub
        .call(Method::POST, "/devices", Some(&bulk))
        .await
        .unwrap();
    assert_eq!(
        state(hub, "kept-gate").await,
        json!(["enabled", null, false, null])
    );
}

#[tokio::test]
async fn an_import_does_not_undo_a_concurrent_disable() {
    let hub = &owner(2);
    let ids = Vec::from_iter((0..40).map(|number| format!("kept-race-{number}")));
    let lines = Vec::from_iter(ids.iter().map(|id| json!({"id": id})));
    import(hub, &lines).await;
    let disable = async {
        for id in &ids {
            let request = hub.authorized(Method::PUT, &format!("/devices/{id}"));
            let request = request
                .header("If-Match", "*")
                .json(&json!({"status": "disabled"}));
            assert_eq!(request.send().await.unwrap().status(), 200);
        }
    };
    let repeated = Vec::from_iter(lines.iter().cycle().take(20 * lines.len()).cloned());
    tokio::join!(import(hub, &repeated), disable);
    for id in &ids {
        assert_eq!(state(hub, id).await[0], "disabled", "{id}");
    }
}

#[tokio::test]
async fn a_line_without_keys_or_thumbprints_takes_effect_or_fails() {
    let hub = owner(0);
    let line =
        |authentication: Value| [json!({"id": "kept-x509", "authentication": authentication})];
    let stored =
        async || get(&hub, "/devices/kept-x509").await["authentication"]["x509Thumbprint"].take();
    let both = json!({"primaryThumbprint": "A".repeat(64), "secondaryThumbprint": "B".repeat(64)});
    let nulls = json!({"primaryThumbprint": null, "secondaryThumbprint": null});
    let no_keys = json!({"primaryKey": null, "secondaryKey": null});
    let report = try_import(&hub, &line(json!({"type": "selfSigned"}))).await;
    assert!(report.contains("selfSigned needs"), "{report}");
    import(&hub, &line(json!({"x509Thumbprint": both}))).await;

    println!("the type alone, an export without keys and an SDK's defaults keep both thumbprints");
    for authentication in [
        json!({"type": "selfSigned"}),
        json!({"type": "selfSigned", "symmetricKey": no_keys, "x509Thumbprint": nulls}),
        json!({"type": "sas", "symmetricKey": no_keys, "x509Thumbprint": nulls}),
    ] {
        import(&hub, &line(authentication)).await;
        assert_eq!(stored().await, both);
    }

    println!("null removes a thumbprint, unless it is the last");
    let removal = json!({"x509Thumbprint": {"primaryThumbprint": null}});
    import(&hub, &line(removal)).await;
    for (authentication, cause) in [
        (
            json!({"x509Thumbprint": {"secondaryThumbprint": null}}),
            "no thumbprint would remain",
        ),
        (
            json!({"x509Thumbprint": nulls}),
            "no thumbprint would remain",
        ),
        (json!({"type": "sas"}), "a change to sas needs"),
    ] {
        let report = try_import(&hub, &line(authentication)).await;
        assert!(report.contains(cause), "{report}");
    }
    let left = stored().await;
    assert_eq!(left["primaryThumbprint"], Value::Null);
    assert_eq!(left["secondaryThumbprint"], "B".repeat(64));

    println!("the type sas alone still creates and updates a device with keys");
    let with_keys = [json!({"id": "kept-sas", "authentication": {"type": "sas"}})];
    import(&hub, &with_keys).await;
    import(&hub, &with_keys).await;
}
