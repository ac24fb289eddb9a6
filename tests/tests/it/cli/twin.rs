use reqwest::Method;
use roost_harness::roost_binary;
use serde_json::{Value, json};

use super::{assert_refused, command, folder, roost, roost_with_input};
use crate::fixture::{TestDevice, owner};

async fn twin(device: &TestDevice) -> Value {
    let path = format!("/twins/{}", device.id);
    owner(1).call(Method::GET, &path, None).await.unwrap()
}

#[tokio::test]
async fn a_twin_is_changed_replaced_and_shown() {
    let device = TestDevice::create("cli-twin").await;
    let tags = r#"{"site":"north","floor":3}"#;
    let desired = r#"{"interval":10}"#;
    let arguments = ["twin", "update", "cli-twin", "--tags", tags];
    let output = roost(&[&arguments[..], &["--desired", desired]].concat()).await;
    assert!(output.contains("\"interval\": 10"), "{output}");

    let arguments = ["twin", "update", "cli-twin", "--replace", "--json"];
    let arguments = [&arguments[..], &["--desired", "-"]].concat();
    let output = roost_with_input(&arguments, b"\xef\xbb\xbf{\"only\":\"this\"}").await;
    let output: Value = serde_json::from_str(&output).unwrap();
    let now = twin(&device).await;
    assert_eq!(output, now);
    assert_eq!(now["tags"], json!({"site": "north", "floor": 3}));
    assert_eq!(now["properties"]["desired"]["only"], "this");
    assert_eq!(now["properties"]["desired"]["interval"], Value::Null);

    let output = roost(&["twin", "show", "cli-twin"]).await;
    assert!(output.contains("desired (version 3)"), "{output}");
    assert!(!output.contains("$metadata"), "{output}");
}

#[tokio::test]
async fn an_invalid_update_leaves_the_twin_unchanged() {
    let device = TestDevice::create("cli-twin-wrong").await;
    let before = twin(&device).await;
    let update = ["twin", "update", "cli-twin-wrong"];
    for (rest, cause) in [
        (
            &["--tags", "null", "--if-match", "AAAA"][..],
            "PreconditionFailed (412)",
        ),
        (&["--tags", "7"], "--tags must be a JSON object"),
        (&["--desired", "{"], "--desired is not JSON"),
        (&["--desired", r#"{"a.b":1}"#], "(400)"),
        (&[], "--tags <JSON>"),
    ] {
        assert_refused(&[&update[..], rest].concat(), cause).await;
    }
    assert_eq!(twin(&device).await, before);
    assert_refused(&["twin", "show", "cli-nobody"], "DeviceNotFound (404)").await;
}

#[tokio::test]
async fn an_edit_keeps_concurrent_changes_and_a_failed_one_keeps_its_text() {
    let device = TestDevice::create("cli-twin-edit").await;
    let tags = r#"{"a":1,"b":1,"c":1}"#;
    roost(&["twin", "update", "cli-twin-edit", "--tags", tags]).await;
    let drafts = folder("twin-edit");
    let edit = async |editor: &str| {
        let output = command(&["twin", "edit", "cli-twin-edit"])
            .env("VISUAL", editor)
            .env("ROOST", roost_binary().unwrap())
            .env("TMPDIR", &drafts)
            .output()
            .await
            .unwrap();
        let text = [output.stdout, output.stderr].concat();
        (output.status.success(), String::from_utf8(text).unwrap())
    };
    let concurrently = |tags: &str, editor: &str| {
        format!("\"$ROOST\" twin update cli-twin-edit --tags '{tags}' >/dev/null; {editor}")
    };

    println!("an unchanged or empty file");
    for editor in ["true", ": >"] {
        assert_eq!(edit(editor).await, (true, "nothing changed\n".to_owned()));
    }

    println!("another client changes another tag");
    let editor = r#"sed -i -e 's/"a": 1/"a": 2/' -e '/"b"/d'"#;
    let (has_succeeded, shown) = edit(&concurrently(r#"{"c":5}"#, editor)).await;
    assert!(has_succeeded, "{shown}");
    let edited = twin(&device).await;
    assert_eq!(edited["tags"], json!({"a": 2, "c": 5}));
    assert_eq!(edited["properties"]["desired"]["$version"], 1);
    assert_eq!(std::fs::read_dir(&drafts).unwrap().count(), 0);

    println!("failures");
    let conflict = concurrently(r#"{"a":7}"#, r#"sed -i 's/"a": 2/"a": 3/'"#);
    for (editor, cause, text) in [
        (conflict.as_str(), "has changed tags.a", r#""a": 3"#),
        ("echo '{typo' >", "invalid JSON", "{typo"),
        ("echo '{}' >", "tags and properties.desired", "{}"),
        (r#"sed -i 's/"c"/"c.d"/'"#, "(400)", "c.d"),
    ] {
        let (has_succeeded, shown) = edit(editor).await;
        assert!(!has_succeeded && shown.contains(cause), "{shown}");
        let draft = std::fs::read_dir(&drafts)
            .unwrap()
            .next()
            .unwrap()
            .unwrap()
            .path();
        assert!(shown.contains(draft.to_str().unwrap()), "{shown}");
        assert!(std::fs::read_to_string(&draft).unwrap().contains(text));
        std::fs::remove_file(draft).unwrap();
    }
    assert_eq!(twin(&device).await["tags"], json!({"a": 7, "c": 5}));
}
