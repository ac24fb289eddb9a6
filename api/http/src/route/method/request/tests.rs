use super::*;
use crate::json;

fn call(json: &str) -> Result<MethodCall, u32> {
    let request = json::UnknownFields::Ignore.read_to_pass_on::<MethodRequest>("the body", json);
    let call = request.and_then(|request| request.into_call(16));
    call.map_err(|error| error.code().number)
}

#[test]
fn a_name_alone_is_a_call() {
    let call = call(r#"{"methodName":"m","connectTimeoutInSeconds":null}"#).unwrap();
    assert_eq!((call.name.as_str(), &*call.payload), ("m", &b""[..]));
    let usual = limits::DEFAULT_METHOD_RESPONSE_SECONDS.into();
    assert_eq!(call.response_timeout, Duration::from_secs(usual));
    assert_eq!(call.connect_timeout, Duration::ZERO);
}

#[test]
fn a_payload_is_passed_on_as_it_was_written() {
    for payload in [r#"{"b":1.0, "a":1}"#, "null", "-0.10000000000e1", r#""""#] {
        let call = call(&format!(r#"{{"methodName":"m","payload":{payload}}}"#)).unwrap();
        assert_eq!(call.payload, payload.as_bytes());
    }
}

#[test]
fn timeouts_are_accepted_up_to_their_bounds() {
    for (field, low, high) in [
        ("responseTimeoutInSeconds", 5, 300),
        ("timeoutInSeconds", 5, 300),
        ("connectTimeoutInSeconds", 0, 300),
    ] {
        let with = |seconds: u32| call(&format!(r#"{{"methodName":"m","{field}":{seconds}}}"#));
        assert!(with(low).is_ok() && with(high).is_ok(), "{field}");
        assert_eq!(with(high + 1), Err(400_004), "{field}");
        if low > 0 {
            assert_eq!(with(low - 1), Err(400_004), "{field}");
        }
    }
}

#[test]
fn a_name_is_needed_and_has_a_limit() {
    assert_eq!(call("{}"), Err(400_005));
    assert_eq!(call(r#"{"methodName":""}"#), Err(400_005));
    let named = |chars: usize| call(&format!(r#"{{"methodName":"{}"}}"#, "m".repeat(chars)));
    assert!(named(limits::MAX_METHOD_NAME_CHARS).is_ok());
    assert_eq!(named(limits::MAX_METHOD_NAME_CHARS + 1), Err(400_004));
}

#[test]
fn timeouts_are_numbers_or_numeric_strings() {
    let given = |value: &str| {
        call(&format!(
            r#"{{"methodName":"m","responseTimeoutInSeconds":{value},"connectTimeoutInSeconds":{value}}}"#
        ))
        .map(|call| call.response_timeout.as_secs())
    };
    assert_eq!(given("40"), Ok(40));
    assert_eq!(given("\"40\""), Ok(40));
    assert!(given("\"soon\"").is_err() && given("4.5").is_err());
}

#[test]
fn a_payload_is_taken_at_the_limit_and_refused_one_past() {
    let with = |bytes: usize| {
        let text = "x".repeat(bytes - 2);
        call(&format!(r#"{{"methodName":"m","payload":"{text}"}}"#))
    };
    assert!(with(16).is_ok());
    assert_eq!(with(17), Err(413_001));
}
