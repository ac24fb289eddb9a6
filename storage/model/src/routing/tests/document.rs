use super::*;

fn with_secrets() -> Value {
    json!({"endpoints": {
        "eventHubs": [{"name": "a", "connectionString":
            "Endpoint=sb://eh.example.com/;SharedAccessKeyName=send;SharedAccessKey=hush1=;EntityPath=t"}],
        "http": [{"name": "b", "url": "https://example.com/in?code=hush2&hush7&empty=", "token": "hush3",
                  "signingKey": "hush4", "headers": {"x-key": "hush5"}}],
        "postgresql": [{"name": "c", "url": " postgresql://ada:hush%406@db/iot?sslmode=disable\r\n", "table": "t"}],
    }})
}

#[test]
fn secrets_are_never_shown_and_their_masks_mean_unchanged() {
    let stored = create(with_secrets()).unwrap();
    let masked = serde_json::to_value(&stored.document).unwrap();
    assert!(!format!("{masked} {stored:?}").contains("hush"), "{masked}");
    let lists = &masked["endpoints"];
    assert_eq!(
        lists["http"][0]["url"],
        "https://example.com/in?code=****&****&empty="
    );
    assert_eq!(
        lists["postgresql"][0]["url"],
        "postgresql://db/iot?sslmode=disable"
    );
    assert_eq!(
        lists["eventHubs"][0]["connectionString"],
        "Endpoint=sb://eh.example.com/;SharedAccessKeyName=send;SharedAccessKey=****;EntityPath=t"
    );
    let (_, database) = stored.document.endpoints.get("C").unwrap();
    assert_eq!(database.password.as_ref().unwrap().expose(), "hush@6");

    assert_eq!(
        database.redact("hush@6 at https://a/b?sig=x failed?"),
        "**** at https://a/b failed?"
    );
    assert_eq!(database.redact("Basic YWRhOmh1c2hANg=="), "Basic ****");
    let filler = "x".repeat(MAX_FAILURE_REASON_CHARS - 5);
    let echo = Failure::new(
        FailureKind::Unauthorized,
        format!("{filler}hush@6 is wrong"),
    );
    assert_eq!(database.redact(&echo.reason), format!("{filler}**** "));

    assert_eq!(
        revise(&stored, masked.clone()).unwrap().document,
        stored.document
    );
    assert_eq!(
        create(masked).unwrap_err(),
        "endpoint a: SharedAccessKey is ****, which means unchanged, but none is stored"
    );
}

#[test]
fn an_azure_template_is_accepted() {
    let stored = create(json!({
        "endpoints": {
            "cosmosDBSqlCollections": [], "serviceBusQueues": null, "serviceBusTopics": [], "cosmosDBSqlContainers": [],
            "storageContainers": [{
                "name": "archive", "connectionString": "AccountName=a;AccountKey=aw==",
                "containerName": "events", "encoding": "avrodeflate",
                "batchFrequencyInSeconds": "60", "maxChunkSizeInBytes": 10485760.0, "startAt": "2026-05-01T11:00:00+0100", "authenticationType": "keyBased",
                "id": "7", "subscriptionId": "8", "resourceGroup": "g", "identity": null,
            }],
        },
        "routes": [{"name": "r", "source": "twinchangeevents", "condition": null,
                    "endpointNames": ["Archive"], "isEnabled": true}],
        "fallbackRoute": {"name": "$fallback", "source": "DeviceMessages", "condition": "true",
                          "endpointNames": ["events"], "isEnabled": true},
        "enrichments": null,
    }));
    let sources = stored.unwrap().event_sources(EventSources::NONE);
    assert_eq!(sources, EventSources::NONE.with(MessageSource::TwinChange));
}

#[test]
fn an_invalid_document_is_refused_with_its_cause() {
    let endpoint = |kind: &str, fields: Value| {
        let mut endpoint = json!({"name": "e"});
        endpoint
            .as_object_mut()
            .unwrap()
            .extend(fields.as_object().unwrap().clone());
        json!({"endpoints": {kind: [endpoint]}})
    };
    let folder =
        |field: &str, value: Value| endpoint("objects", json!({"url": "folder://a", field: value}));
    let with_webhook = |field: &str, list: Value| json!({"endpoints": {"http": [webhook("alarms")]}, field: [list]});
    let enrichment = |value, to| {
        with_webhook(
            "enrichments",
            json!({"key": "k", "value": value, "endpointNames": [to]}),
        )
    };
    let cases = [
        (
            with_webhook("routes", route("r", "a = ", "alarms")),
            "route r: condition, line 1, column 4: expected a value",
        ),
        (
            with_webhook("routes", route("r", "", "alarm")),
            "there is no endpoint alarm, did you mean alarms?",
        ),
        (
            with_webhook("routes", json!({"name": "r"})),
            "exactly one name, not 0",
        ),
        (
            with_webhook("routes", json!({"source": "MqttBrokerMessages"})),
            "has no source MqttBroker",
        ),
        (enrichment("$twin.etag", "alarms"), "begins with $twin.tags"),
        (
            enrichment("$twin.tags.a = 1", "alarms"),
            "one path and nothing else",
        ),
        (enrichment("x", "events"), "without enrichments"),
        (
            json!({"endpoints": {"http": [webhook("a"), webhook("A")]}}),
            "endpoint A: the name is taken",
        ),
        (
            json!({"endpoints": {"http": [webhook("Events")]}}),
            "the name events is reserved",
        ),
        (
            endpoint("cosmosDBSqlContainers", json!({})),
            "cannot route to Cosmos DB",
        ),
        (
            endpoint("eventHubs", json!({"authenticationType": "identityBased"})),
            "no managed identity",
        ),
        (
            endpoint("kafka", json!({"url": "kafka://a:1"})),
            "endpoint e: topic is missing",
        ),
        (
            endpoint("kafka", json!({"url": "a:9092", "topic": "t"})),
            "must begin with kafkas:// or kafka://",
        ),
        (
            endpoint(
                "kafka",
                json!({"url": "kafkas://a,kafka://b", "topic": "t"}),
            ),
            "same scheme: address 2 does not begin with kafkas://",
        ),
        (
            endpoint("kafka", json!({"url": "kafka://a:1,b:1", "topic": "t"})),
            "each address in url needs the same scheme",
        ),
        (
            endpoint("nats", json!({"url": "tls://a,10.0.0.1", "subject": "s"})),
            "each address in url needs the same scheme",
        ),
        (
            endpoint("http", json!({"url": "http://a", "topic": "t"})),
            "topic is not valid for this kind",
        ),
        (
            endpoint("http", json!({"url": "http://a", "password": "p"})),
            "needs a username",
        ),
        (
            folder("startAt", json!("yesterday")),
            "invalid startAt yesterday: expected earliest, or a time",
        ),
        (
            folder("batchFrequencyInSeconds", json!(721)),
            "must be 1 to 720, not 721",
        ),
        (
            folder("fileNameFormat", json!("{iothub}/{YYYY}")),
            "lacks {partition}",
        ),
        (
            folder(
                "fileNameFormat",
                json!("../{iothub}{partition}{YYYY}{MM}{DD}{HH}{mm}"),
            ),
            "a relative path",
        ),
    ];
    for (document, cause) in cases {
        let error = create(document).unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
}

#[test]
fn count_name_and_size_limits_are_enforced() {
    let list = |count: usize, make: &dyn Fn(&str) -> Value| -> Vec<Value> {
        (0..count)
            .map(|number| make(&format!("n{number}")))
            .collect()
    };
    let enrichment = |key: &str| json!({"key": key, "value": "v", "endpointNames": ["n0"]});
    let fits = |endpoints, routes, enrichments| {
        let document = json!({
            "endpoints": {"http": list(endpoints, &webhook)},
            "routes": list(routes, &|name| route(name, "", "n0")),
            "enrichments": list(enrichments, &enrichment),
        });
        create(document).is_ok()
    };
    assert!(fits(MAX_ENDPOINTS, MAX_ROUTES, MAX_ENRICHMENTS));
    assert!(
        !fits(MAX_ENDPOINTS + 1, 0, 0)
            && !fits(1, MAX_ROUTES + 1, 0)
            && !fits(1, 0, MAX_ENRICHMENTS + 1)
    );

    let named = |chars| create(json!({"endpoints": {"http": [webhook(&"n".repeat(chars))]}}));
    assert!(named(MAX_ROUTING_NAME_CHARS).is_ok() && named(MAX_ROUTING_NAME_CHARS + 1).is_err());
    let sized = |bytes| {
        create(
            json!({"endpoints": {"http": [{"name": "n", "url": "http://a", "token": "t".repeat(bytes)}]}}),
        )
    };
    assert!(sized(MAX_ROUTING_BYTES - 200).is_ok() && sized(MAX_ROUTING_BYTES).is_err());
}

#[test]
fn routing_stored_by_release_0_2_round_trips_and_is_not_confined() {
    let hex = concat!(
        "01000000000101650109687474703a2f2f612f000000000000000000000000000001017400000000",
        "00000000000000000001010000000000000001017200010474727565010165010001016b01760101",
        "650101016501fde81cfbe29d01000001020000000001030301780000000000"
    );
    let bytes = hex::decode(hex).unwrap();
    let (_, stored): (_, (HubRouting, RouteWorkerRecord)) = codec::decode(1, &bytes).unwrap();
    assert_eq!(codec::encode(1, &stored), bytes);
    let document = |url| {
        json!({
            "endpoints": {"http": [{"name": "e", "url": url, "token": "t", "isPaused": true}]},
            "routes": [route("r", "true", "e")],
            "enrichments": [{"key": "k", "value": "v", "endpointNames": ["e"]}],
        })
    };
    let worker = RouteWorkerRecord {
        next: SequenceNumber(2),
        last_failure: Some((Timestamp(3), Failure::new(FailureKind::NotFound, "x"))),
        ..RouteWorkerRecord::default()
    };
    let fresh = create(document("http://a/")).unwrap();
    assert_eq!((&stored.0.document, stored.1), (&fresh.document, worker));

    let is_confined = |url| revise(&stored.0, document(url)).unwrap().is_confined("E");
    assert!(fresh.is_confined("e") && is_confined("http://b/") && !is_confined("http://a/"));
}

#[test]
fn a_file_is_named_by_its_first_event() {
    let seal = Seal {
        first: SequenceNumber(42),
        first_enqueued_at: NOW,
        end: SequenceNumber(50),
    };
    let name = |fields: Value| {
        let endpoint = serde_json::from_value(fields).unwrap();
        FileSettings::of(&endpoint).file_name("hub", PartitionId(3), &seal)
    };
    assert_eq!(
        name(json!({})),
        "hub/03/2026/05/01/10/00-00000000000000000042.avro"
    );
    assert_eq!(
        name(
            json!({"encoding": "json", "fileNameFormat": "{iothub}.{YYYY}{MM}{DD}/{HH}{mm}_{partition}.jsonl"})
        ),
        "hub.20260501/1000_03-00000000000000000042.jsonl"
    );
}

#[test]
fn a_query_string_key_that_a_server_echoes_is_masked() {
    let url = "https://example.com/write?db=plant&code=k3y%2Bk3y%3D&bare-key";
    let endpoint: Endpoint = serde_json::from_value(json!({"name": "b", "url": url})).unwrap();
    assert_eq!(
        endpoint.redact("no /write?db=plant&code=k3y%2Bk3y%3D&bare-key: k3y+k3y= is wrong"),
        "no /write?db=plant&code=****&****: **** is wrong"
    );
}

#[test]
fn the_token_of_a_header_is_masked_without_its_scheme_too() {
    let headers = json!({"Authorization": "Bearer  t0ken"});
    let endpoint: Endpoint =
        serde_json::from_value(json!({"name": "b", "headers": headers})).unwrap();
    assert_eq!(
        endpoint.redact("Bearer realm: t0ken has expired"),
        "Bearer realm: **** has expired"
    );
}

#[test]
fn key_files_are_masked_whole_and_line_by_line() {
    let line = "MIGHAgEAMBMGByqGSM49AgEGCCqGSM49AwEHBG0wawIBAQQg";
    let pem = format!("-----BEGIN KEY-----\n{line}\n-----END KEY-----");
    let account = json!({"private_key": pem}).to_string();
    for (field, file) in [("clientKey", &pem), ("credentials", &account)] {
        let endpoint: Endpoint = serde_json::from_value(json!({field: file})).unwrap();
        assert_eq!(endpoint.redact(&format!("bad {file}")), "bad ****");
        assert_eq!(endpoint.redact(&format!("bad {line}")), "bad ****");
    }
}
