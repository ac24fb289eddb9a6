use super::*;

const URL: &str = "https://chat.example/hooks/Xk29fWq81LmZp04R?sig=RtYb7Qw3Lk90Zx";

fn document() -> Value {
    json!({"endpoints": {
        "alertmanager": [{"name": "pager", "url": "http://a:9093"}],
        "mail": [{"name": "ops", "url": "smtp://a?tls=none", "from": "a@b", "to": ["c@d"], "toTag": "contact", "repeat": "4h"}],
        "chat": [{"name": "team", "url": URL, "format": "mattermost"}],
    }})
}

#[test]
fn mail_and_chat_keep_their_settings_when_they_are_stored_or_written_back() {
    let stored = create(document()).unwrap();
    let bytes = codec::encode(1, &stored);
    assert_eq!(codec::decode(1, &bytes), Ok((1, stored.clone())));
    assert_eq!(
        revise(&stored, json!(stored.document)).unwrap().document,
        stored.document
    );
    assert_eq!(stored.routes().twin_use, TwinUse::Tags);
}

#[test]
fn the_path_of_a_chat_is_masked_and_never_sent_to_another_server() {
    let stored = create(document()).unwrap();
    let mut shown = json!(stored.document);
    let expected =
        json!({"name": "team", "url": "https://chat.example/", "urlPath": MASK, "format": "slack"});
    assert_eq!(shown["endpoints"]["chat"][0], expected);
    let (_, chat) = stored.document.endpoints.get("team").unwrap();
    assert_eq!(
        chat.redact("no hook Xk29fWq81LmZp04R in hooks"),
        "no hook **** in ****"
    );

    shown["endpoints"]["chat"][0]["url"] = json!("https://other.example/");
    let error = revise(&stored, shown).unwrap_err();
    assert!(error.contains("server has changed"), "{error}");
}
