use super::*;
use crate::json;

fn call(json: &str) -> Result<MethodCall, u32> {
    let request = json::UnknownFields::Ignore.read_verbatim::<MethodRequest>("the body", json);
    let call = request.and_then(|request| request.into_call(16));
    call.map_err(|error| error.code().number)
}

#[test]
fn only_the_method_name_is_required() {
    let call = call(r#"{"methodName":"m","connectTimeoutInSeconds":null}"#).unwrap();
    assert_eq!((call.name.as_str(), &*call.payload), ("m", &b""[..]));
    let default = limits::DEFAULT_METHOD_RESPONSE_SECONDS.into();
    assert_eq!(call.response_timeout, Duration::from_secs(default));
    assert_eq!(call.connect_timeout, Duration::ZERO);
}

#[test]
fn a_payload_is_forwarded_verbatim() {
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
        let call_with =
            |seconds: u32| call(&format!(r#"{{"methodName":"m","{field}":{seconds}}}"#));
        assert!(call_with(low).is_ok() && call_with(high).is_ok(), "{field}");
        assert_eq!(call_with(high + 1), Err(400_004), "{field}");
        if low > 0 {
            assert_eq!(call_with(low - 1), Err(400_004), "{field}");
        }
    }
}

#[test]
fn the_method_name_is_required_and_limited_in_length() {
    assert_eq!(call("{}"), Err(400_005));
    assert_eq!(call(r#"{"methodName":""}"#), Err(400_005));
    let named = |chars: usize| call(&format!(r#"{{"methodName":"{}"}}"#, "m".repeat(chars)));
    assert!(named(limits::MAX_METHOD_NAME_CHARS).is_ok());
    assert_eq!(named(limits::MAX_METHOD_NAME_CHARS + 1), Err(400_004));
}

#[test]
fn timeouts_are_numbers_or_numeric_strings() {
    let parse_timeout = |value: &str| {
        call(&format!(
            r#"{{"methodName":"m","responseTimeoutInSeconds":{value},"connectTimeoutInSeconds":{value}}}"#
        ))
        .map(|call| call.response_timeout.as_secs())
    };
    assert_eq!(parse_timeout("40"), Ok(40));
    assert_eq!(parse_timeout("\"40\""), Ok(40));
    assert!(parse_timeout("\"soon\"").is_err() && parse_timeout("4.5").is_err());
}

#[test]
fn the_payload_limit_is_inclusive() {
    let call_with = |bytes: usize| {
        let text = "x".repeat(bytes - 2);
        call(&format!(r#"{{"methodName":"m","payload":"{text}"}}"#))
    };
    assert!(call_with(16).is_ok());
    assert_eq!(call_with(17), Err(413_001));
}
