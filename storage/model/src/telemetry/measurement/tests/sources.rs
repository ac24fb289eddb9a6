//! Conditions, formulas, positions and zones in sources.

use super::*;

/// Returns a measurement with a source for each path, condition and formula.
fn with_formulas(sources: &[[&str; 3]]) -> Measurement {
    let sources = sources.iter().map(|[text, when, value]| Source {
        when: (*when).to_owned().into(),
        value: (*value).to_owned().into(),
        ..source(text)
    });
    Measurement {
        sources: sources.collect(),
        ..Measurement::default()
    }
}

#[test]
fn each_position_can_be_a_sensor() {
    let power = measurement(&["|ENERGY.Power[{sensor}]"]);
    assert_eq!(
        read(&power, "", r#"{"ENERGY":{"Power":[2500,12]}}"#),
        "0=2500 1=12"
    );
}

#[test]
fn items_without_names_are_not_senml() {
    let body = r#"{"data":[{"v":230,"bv":3.6}]}"#;
    assert_eq!(read(&measurement(&["|data[*].v"]), "", body), "=230");
    assert_eq!(read(&measurement(&["|data[*].bv"]), "", body), "=3.6");
}

#[test]
fn a_condition_chooses_the_source_and_a_formula_computes_the_value() {
    let celsius = with_formulas(&[
        ["|t", "$body.TempUnit = 'F'", "($value - 32) / 1.8"],
        ["|t", "$value != 85", ""],
    ]);
    let good = with_formulas(&[["|values[*].v|id", "$item.q = true", ""]]);
    let cop = with_formulas(&[["|heat", "", "$value / $item.power"]]);
    for (definition, body, expected) in [
        (&celsius, r#"{"t":68,"TempUnit":"F"}"#, "=20"),
        (&celsius, r#"{"t":20.3,"TempUnit":"C"}"#, "=20.3"),
        (&celsius, r#"{"t":85}"#, ""),
        (
            &good,
            r#"{"values":[{"id":"oven","v":0,"q":false},{"id":"kiln","v":250,"q":true}]}"#,
            "kiln=250",
        ),
        (&cop, r#"{"heat":4500,"power":"1000"}"#, "=4.5"),
        (&cop, r#"{"heat":4500,"power":0}"#, "=Undefined"),
        (&cop, r#"{"heat":4500}"#, "=Undefined"),
    ] {
        definition.check().unwrap();
        assert_eq!(read(definition, "", body), expected, "{body}");
    }
}

#[test]
fn a_bad_formula_is_refused() {
    for (when, value, cause) in [
        ("$value >", "", "when"),
        ("$value + 1", "", "must be a condition"),
        ("", "$twin.tags.x", "$twin"),
        ("$value > 8°C", "", "8°C"),
    ] {
        let error = with_formulas(&[["|t", when, value]]).check().unwrap_err();
        assert!(error.contains(cause), "{error}");
    }
    with_formulas(&[]).check().unwrap();
    for number in ["8°C", "10%", ".5", "−18"] {
        let mut rules = rules_with(&measurement(&["|t"]));
        let condition = format!("measurement('temperature') > {number}");
        rules.save("r", &spec(&condition, ""), NOW).unwrap_err();
    }
}

#[test]
fn a_local_time_is_read_in_the_zone_of_its_source() {
    let mut local = measurement(&["|[*].v||at"]);
    let body = r#"[{"v":1,"at":"2023-11-14T15:13:00"}]"#;
    let without_zone = extract(&local, &record("d", "", body));
    assert!(without_zone[0].time_fault().unwrap().contains("no zone"));
    local.sources[0].time_zone = "America/Denver".to_owned().into();
    assert_eq!(read(&local, "", body), "=1@1699999980");

    println!("the hour that is repeated when daylight saving ends");
    let twice = r#"[{"v":3,"at":"2023-11-05T01:30:00"},{"v":12,"at":"2023-11-05T01:30:00"}]"#;
    assert_eq!(read(&local, "", twice), "=3@1699169400 =12@1699173000");
    let message = record("d", "", r#"[{"v":3,"at":"2023-11-05T01:30:00"}]"#);
    let fields = Fields::of(&message, &Decoders::default()).unwrap();
    for time in [1_699_169_400, 1_699_173_000] {
        let readings = local.extract(&message, &fields, Timestamp::from_secs(time + 2));
        assert_eq!(readings[0].time, Timestamp::from_secs(time));
    }
}

#[test]
fn a_source_needs_the_newest_level_only_for_a_new_field() {
    let plain = measurement(&["|t|id|at"]);
    let computed = with_formulas(&[["|t", "$value > 0", "$value * 2"]]);
    assert_eq!(
        [plain.level(), computed.level()],
        [Level::FLOOR, Level::V0_8]
    );
    let rules = rules_with(&computed);
    assert_eq!(AlarmRules::decode_stored(&rules.encode_stored()), Ok(rules));
}

#[test]
fn an_array_or_object_is_invalid_unless_another_source_reads_it() {
    for (sources, body, expected) in [
        (&["|w"][..], r#"{"w":[1,2]}"#, "=Nested"),
        (&["|w"], r#"{"w":{"value":1}}"#, "=Nested"),
        (&["|w", "|w.value"], r#"{"w":{"value":1}}"#, "=1"),
        (&["|{sensor}"], r#"{"a":1,"meta":{"b":2}}"#, "a=1"),
        (&["|"], r#"{"w":1}"#, ""),
        (&["|w||ts"], r#"{"w":1,"ts":{"s":1600000000}}"#, "=1"),
    ] {
        assert_eq!(
            read(&measurement(sources), "", body),
            expected,
            "{sources:?}"
        );
    }
}
