//! Encodes refusals as AMQP errors. The edge's table of answers chooses their conditions.

use roost_edge::{Answer, Cause, Place, Refusal};
use roost_model::ErrorCode;

use crate::codec::performative::AmqpError;
use crate::codec::{Map, Symbol};

/// Returns the error for a delivery's outcome, a back end's link or a whole connection.
pub(crate) fn error(refusal: &Refusal) -> AmqpError {
    with_condition(refusal, refusal.cause().condition())
}

/// Returns the error that ends a device's open link.
pub(crate) fn device_detach(refusal: &Refusal) -> AmqpError {
    match refusal.answer(Place::DeviceDetach) {
        Answer::Condition(condition) => with_condition(refusal, condition),
        _ => error(refusal),
    }
}

/// Returns the error with the `condition` that a particular client needs. If that is not the usual one, the description
/// names the latter.
pub(crate) fn adapted(refusal: &Refusal, condition: &'static str) -> AmqpError {
    let usual = refusal.cause().condition();
    let mut error = with_condition(refusal, condition);
    if condition != usual {
        error.description = error.description.map(|text| format!("{text} ({usual})"));
    }
    error
}

pub(crate) fn with_condition(refusal: &Refusal, condition: &'static str) -> AmqpError {
    let code = refusal.code();
    // The code precedes the text, as it does in the body of an HTTP error.
    let description = format!("ErrorCode:{};{refusal}", code.name());
    let info = Map::new()
        .symbol("iothub-errorcode", code.name().to_owned())
        .symbol("errorCode", i64::from(code.number()));
    AmqpError::new(Symbol::constant(condition), description).with_info(info)
}

/// Returns whether the hub is busy, throttles or has no leader. Such refusals can be very frequent, so they are counted
/// and not logged.
pub(crate) fn is_overload(refusal: &Refusal) -> bool {
    refusal.retry_after().is_some()
}

pub(crate) fn condition_of(code: ErrorCode) -> Symbol {
    Symbol::constant(Cause::of(code).condition())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_code_appears_in_the_description_and_the_info() {
        let error = error(&Refusal::new(
            ErrorCode::DeviceNotFound,
            "d is not registered",
        ));
        assert_eq!(error.condition.to_string(), "amqp:not-found");
        let text = error.description.unwrap();
        assert_eq!(text, "ErrorCode:DeviceNotFound;d is not registered");
        let info = error.info.unwrap();
        assert_eq!(
            info.get("iothub-errorcode").unwrap().as_text(),
            Some("DeviceNotFound")
        );
        assert_eq!(info.get("errorCode").unwrap().as_integer(), Some(404_001));
    }

    #[test]
    fn a_replaced_condition_is_named_in_the_description() {
        let refusal = Refusal::new(ErrorCode::ArgumentInvalid, "why");
        let describe = |condition| adapted(&refusal, condition).description.unwrap();
        assert_eq!(
            describe("amqp:link:stolen"),
            "ErrorCode:ArgumentInvalid;why (com.microsoft:argument-error)"
        );
        assert!(describe("com.microsoft:argument-error").ends_with(";why"));
    }
}
