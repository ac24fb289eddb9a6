use super::*;

fn with_webhook(routes: Value, enrichments: Value) -> Value {
    json!({"endpoints": {"http": [webhook("e")]}, "routes": routes, "enrichments": enrichments})
}

#[test]
fn likely_mistakes_are_refused_unless_already_stored() {
    let condition = |text| with_webhook(json!([route("r", text, "e")]), Value::Null);
    let value = |text| {
        with_webhook(
            Value::Null,
            json!([{"key": "k", "value": text, "endpointNames": ["e"]}]),
        )
    };
    let cases = [
        (condition("'$body.t > 20'"), "is text, which is never true"),
        (condition("42"), "is a number, which is never true"),
        (
            condition("$conectionDeviceId = 'd'"),
            "did you mean $connectionDeviceId?",
        ),
        (
            condition("{$deviceId} = 'd'"),
            "did you mean $connectionDeviceId?",
        ),
        (
            value("$connectionDeviceId"),
            "would be added as literal text",
        ),
        (value("$body.t"), "would be added as literal text"),
        (value(".tags.site"), "did you mean $twin.tags.site?"),
    ];
    for (document, cause) in cases {
        let error = create(document.clone()).unwrap_err();
        assert!(error.contains(cause), "{error}");
        let mut stored = HubRouting::default();
        stored.document = serde_json::from_value(document.clone()).unwrap();
        revise(&stored, document).unwrap();
    }
    for valid in [
        "$body.on",
        "$CONTENTTYPE = 'x'",
        "$dt-subject = 'x'",
        "$to = 'x'",
        "$own = 'x'",
    ] {
        create(condition(valid)).unwrap();
    }
    let error = create(with_webhook(
        json!([route("r", "", "eventgrid")]),
        Value::Null,
    ));
    assert!(error.unwrap_err().contains("remove this route"));
}

#[test]
fn a_masked_secret_is_not_reused_for_another_server() {
    let signature = "BlobEndpoint=https://a/;SharedAccessSignature=sig=hush";
    let stored = create(json!({"endpoints": {
        "http": [{"name": "h", "url": "https://a/in", "token": "hush"}, {"name": "q", "url": "https://a/?code=hush"}],
        "objects": [{"name": "o", "url": "s3://b", "serviceUrl": "https://a", "username": "u", "password": "hush"}],
        "storageContainers": [{"name": "s", "containerName": "c", "connectionString": signature}],
    }}))
    .unwrap();
    let changed = |pointer: &str, value: &str| {
        let mut masked = serde_json::to_value(&stored.document).unwrap();
        *masked["endpoints"].pointer_mut(pointer).unwrap() = json!(value);
        revise(&stored, masked)
    };
    let moved = [
        ("/http/0/url", "https://b/in"),
        ("/http/0/url", "http://a/in"),
        ("/http/0/url", "https://a:444/in"),
        ("/http/1/url", "https://b/?code=****"),
        ("/objects/0/serviceUrl", "https://b"),
        (
            "/storageContainers/0/connectionString",
            "Endpoint=https://a/;BlobEndpoint=https://b/;SharedAccessSignature=****",
        ),
    ];
    for (pointer, value) in moved {
        let error = changed(pointer, value).unwrap_err();
        assert!(error.ends_with("give the secret again"), "{error}");
    }
    changed("/http/0/url", "https://A:443/elsewhere").unwrap();
    changed("/objects/0/url", "s3://other").unwrap();
}

#[test]
fn no_error_message_contains_a_secret() {
    let error = |fields: Value| create(json!({"endpoints": {"http": [fields]}})).unwrap_err();
    let unquoted = error(json!({"name": "e", "password": 987_654_321}));
    assert!(
        unquoted.contains("in quotes") && !unquoted.contains("987"),
        "{unquoted}"
    );
    for url in ["http://u:12/rest@host/", "http://u:ab#rest@host/"] {
        let message = error(json!({"name": "e", "url": url}));
        assert!(
            message.contains("# as %23") && !message.contains("rest"),
            "{message}"
        );
    }
    create(json!({"endpoints": {"http": [{"name": "e", "url": "https://a.example:8443/x@y"}]}}))
        .unwrap();

    let endpoint = |fields| serde_json::from_value::<Endpoint>(fields).unwrap();
    let signed = endpoint(
        json!({"connectionString": "BlobEndpoint=https://a/;SharedAccessSignature=sp=cw&sig=hush%2Bhush"}),
    );
    assert_eq!(
        signed.redact("Cannot PUT /c/f?sig=hush%2bhush&sp=cw"),
        "Cannot PUT /c/f?sig=****&sp=cw"
    );
    let query: Vec<_> = (0..5000)
        .map(|number| format!("k{number}=hush{number}"))
        .collect();
    let many = endpoint(json!({"url": format!("https://a/?{}", query.join("&"))}));
    assert!(
        many.redact("hush4999")
            .starts_with("the reason is withheld")
    );
}

#[test]
fn all_endpoints_are_paused_at_once() {
    let mut stored = create(json!({"endpoints": {"http": [webhook("a"), webhook("b")]}})).unwrap();
    stored.document.pause_all();
    let paused = stored
        .document
        .endpoints
        .all()
        .map(|(_, item)| item.is_paused);
    assert_eq!(paused.collect::<Vec<_>>(), [Some(true); 2]);
}

#[test]
fn a_sample_reports_why_its_body_is_unreadable() {
    let fault = |content_type: &str, body| {
        let system = [("contentType".to_owned(), content_type.to_owned())];
        Sample::new(body, Default::default(), system.into()).body_fault()
    };
    let declared = "application/json; charset=utf-8";
    assert_eq!(fault(declared, "{}\0"), None);
    assert_eq!(
        fault("application/json", "{}"),
        Some(UnreadableBody::Undeclared)
    );
    assert_eq!(fault(declared, "[]"), Some(UnreadableBody::NotAnObject));
    assert_eq!(
        fault(declared, r#"{"t":30,"h":nan}"#).unwrap().to_string(),
        "the body is not JSON at line 1, column 14"
    );
}
