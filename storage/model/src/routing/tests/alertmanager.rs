use super::*;

fn with_source(source: &str) -> Value {
    json!({
        "endpoints": {
            "eventHubs": [{"name": "first", "connectionString": "Endpoint=sb://a/;EntityPath=t"}],
            "alertmanager": [{"name": "on-call", "url": "http://a:9093, http://b:9093", "token": "hush"}],
        },
        "routes": [{"name": "alarms", "source": source, "endpointNames": ["on-call"]}],
    })
}

#[test]
fn an_alertmanager_keeps_its_kind_and_servers_when_it_is_stored_or_written_back() {
    let stored = create(with_source("DeviceAlarmEvents")).unwrap();
    let (kind, endpoint) = stored.document.endpoints.get("on-call").unwrap();
    assert_eq!(kind, EndpointType::Alertmanager);
    assert_eq!(json!(kind), "alertmanager");
    assert_eq!(endpoint.servers().len(), 2);
    let bytes = codec::encode(1, &stored);
    assert_eq!(codec::decode(1, &bytes), Ok((1, stored.clone())));
    let shown = json!(stored.document);
    assert_eq!(shown["endpoints"]["alertmanager"][0]["token"], MASK);
    assert_eq!(revise(&stored, shown).unwrap().document, stored.document);
}

#[test]
fn a_document_without_an_alertmanager_keeps_the_form_of_release_0_4() {
    let stored = create(json!({"endpoints": {"alertmanager": null}})).unwrap();
    let endpoints = &stored.document.endpoints;
    assert_eq!(codec::encode(1, endpoints)[1..], [0_u8; 12]);
    assert_eq!(json!(endpoints).get("alertmanager"), None);

    let mut document = with_source("DeviceMessages");
    document["endpoints"]["alertmanager"] = json!([]);
    document["endpoints"]["http"] = json!([webhook("on-call")]);
    let stored = create(document).unwrap();
    let bytes = codec::encode(1, &stored);
    assert_eq!(codec::decode(1, &bytes), Ok((1, stored)));
}

#[test]
fn an_alertmanager_takes_neither_other_sources_nor_the_fields_of_a_webhook() {
    let error = create(with_source("TwinChangeEvents")).unwrap_err();
    assert!(
        error.ends_with("the source must be DeviceAlarmEvents, not TwinChangeEvents"),
        "{error}"
    );
    let mut document = with_source("DeviceAlarmEvents");
    document["fallbackRoute"] = json!({"endpointNames": ["on-call"]});
    let error = create(document).unwrap_err();
    assert!(error.contains("takes only alarms"), "{error}");

    let mut document = with_source("DeviceAlarmEvents");
    document["endpoints"]["alertmanager"][0]["signingKey"] = json!("key");
    let error = create(document).unwrap_err();
    assert!(error.contains("signingKey is not valid"), "{error}");
}
