use super::*;

#[test]
fn an_endpoint_gets_new_workers_with_its_first_route_or_a_new_start_time() {
    let steps = [
        // Columns: startAt, route enabled, expected worker id and start time.
        (Some("earliest"), false, None),
        (Some("earliest"), true, Some((1, Timestamp(0)))),
        (Some("earliest"), true, Some((1, Timestamp(0)))),
        (Some("earliest"), false, Some((1, Timestamp(0)))),
        (Some("earliest"), true, Some((1, Timestamp(0)))),
        (None, true, Some((1, Timestamp(0)))),
        (
            Some("1970-01-01T00:00:09Z"),
            true,
            Some((2, Timestamp(9000))),
        ),
    ];
    let mut stored = HubRouting::default();
    for (start, is_enabled, expected) in steps {
        let document = json!({
            "endpoints": {"http": [{"name": "e", "url": "http://a", "startAt": start}]},
            "routes": [{"name": "r", "endpointNames": ["e"], "isEnabled": is_enabled}],
        });
        stored = revise(&stored, document).unwrap();
        let worker = stored.routed_endpoints(Level::NEWEST).next();
        assert_eq!(
            worker.map(|(worker, ..)| (worker.id.0, worker.from)),
            expected,
            "{start:?}"
        );
    }
}

#[test]
fn until_the_upgrade_is_finished_an_endpoint_loses_its_workers_with_its_last_route() {
    let mut stored = HubRouting::default();
    for (is_enabled, expected) in [(true, Some(1)), (false, None), (true, Some(2))] {
        let route = json!({"name": "r", "endpointNames": ["e"], "isEnabled": is_enabled});
        let document = json!({"endpoints": {"http": [webhook("e")]}, "routes": [route]});
        let document = serde_json::from_value(document).unwrap();
        stored = stored.revise(document, NOW, Level::FLOOR).unwrap();
        let worker = stored.routed_endpoints(Level::FLOOR).next();
        assert_eq!(worker.map(|(worker, ..)| worker.id.0), expected);
    }
}

#[test]
fn routes_say_how_much_of_a_twin_they_read() {
    for (condition, enrichment, expected) in [
        ("$body.tags = 1", "text", TwinUse::Nothing),
        ("$twin.tags.owner = 'a'", "text", TwinUse::Tags),
        ("true", "$twin.tags.site", TwinUse::Tags),
        (
            "$twin.properties.reported.on",
            "$twin.tags.site",
            TwinUse::Everything,
        ),
    ] {
        let routing = create(json!({
            "endpoints": {"http": [webhook("e")]},
            "routes": [route("r", condition, "e")],
            "enrichments": [{"key": "k", "value": enrichment, "endpointNames": ["e"]}],
        }));
        assert_eq!(routing.unwrap().routes().twin_use, expected, "{condition}");
    }
}

#[test]
fn health_is_derived_from_all_workers() {
    let ago = |minutes: u64| NOW.saturating_sub(Duration::from_secs(60 * minutes));
    let worker = |note: &dyn Fn(&mut RouteWorkerRecord)| {
        let mut worker = RouteWorkerRecord::default();
        note(&mut worker);
        worker
    };
    let succeeded = |minutes| worker(&|record| record.note_success(ago(minutes)));
    let failed = |minutes| {
        worker(&|record| record.note_failure(Failure::new(FailureKind::Timeout, ""), ago(minutes)))
    };
    let set_aside =
        |minutes| worker(&|record| record.note_set_aside(SequenceNumber(1), "", ago(minutes)));
    let cases = [
        ([worker(&|_| {}), worker(&|_| {})], Health::Unknown),
        ([succeeded(5), worker(&|_| {})], Health::Healthy),
        ([succeeded(1), failed(5)], Health::Degraded),
        ([succeeded(9), failed(5)], Health::Unhealthy),
        ([failed(60), failed(5)], Health::Dead),
        ([succeeded(1), set_aside(59)], Health::Degraded),
        ([succeeded(1), set_aside(60)], Health::Healthy),
        (
            [
                succeeded(1),
                worker(&|record| record.skip_to(SequenceNumber(4), NOW)),
            ],
            Health::Degraded,
        ),
    ];
    for (workers, expected) in cases {
        assert_eq!(
            Health::of(&workers.each_ref(), NOW),
            expected,
            "{workers:?}"
        );
    }
}

#[test]
fn a_route_worker_keeps_recent_dead_letters_without_duplicates() {
    let mut worker = RouteWorkerRecord::default();
    let last = MAX_SET_ASIDE as u64;
    for number in (0..=last).chain([last]) {
        worker.note_set_aside(SequenceNumber(number), &"no\n".repeat(500), NOW);
    }
    assert_eq!(
        (worker.set_aside.len(), worker.set_aside_count),
        (MAX_SET_ASIDE, last + 1)
    );
    assert_eq!(worker.set_aside[0].sequence, SequenceNumber(1));
    assert_eq!(worker.set_aside[0].reason.len(), MAX_FAILURE_REASON_CHARS);
}

#[test]
fn only_the_first_nats_endpoint_of_release_0_2_keeps_its_short_ids() {
    let document = |names: &[&str]| {
        let nats = |name| json!({"name": name, "url": "nats://a", "subject": "s"});
        json!({"endpoints": {"nats": Vec::from_iter(names.iter().map(nats))}})
    };
    let short = |routing: &HubRouting| ["a", "b"].map(|name| routing.has_short_ids(name));
    assert_eq!(short(&create(document(&["a", "b"])).unwrap()), [false; 2]);

    let mut stored = HubRouting::default();
    stored.document = serde_json::from_value(document(&["A", "b"])).unwrap();
    assert_eq!(short(&stored), [true, false]);
    for (names, expected) in [
        (&["b", "a"][..], [true, false]),
        (&["a"], [true, false]),
        (&["b"], [false; 2]),
        (&["a", "b"], [false; 2]),
    ] {
        stored = revise(&stored, document(names)).unwrap();
        assert_eq!(short(&stored), expected, "{names:?}");
    }
}

#[test]
fn only_new_endpoints_get_the_plain_format() {
    let mut routing = HubRouting::default();
    routing.document =
        serde_json::from_value(json!({"endpoints": {"http": [webhook("old")]}})).unwrap();
    for _ in 0..2 {
        let both = json!({"endpoints": {"http": [webhook("old"), webhook("New")]}});
        routing = revise(&routing, both).unwrap();
        assert!(routing.has_plain_format("New") && !routing.has_plain_format("old"));
    }
}
