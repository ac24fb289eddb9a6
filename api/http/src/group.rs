//! Resolves the consumer group that a request names.

use roost_actors::client::HubClient;
use roost_model::kafka::GroupId;
use roost_model::limits::{DEFAULT_CONSUMER_GROUP, MAX_CONSUMER_GROUP_CHARS};

use crate::error::{ApiError, Code};

/// Returns the name of a consumer group as it was created; names are compared case-insensitively.
///
/// Errors: 404 when there is no such group.
pub(crate) fn existing(hub: &HubClient, name: &str) -> Result<String, ApiError> {
    if name.eq_ignore_ascii_case(DEFAULT_CONSUMER_GROUP) {
        return Ok(DEFAULT_CONSUMER_GROUP.to_owned());
    }
    let groups = hub.consumer_groups();
    groups
        .into_iter()
        .find(|group| group.eq_ignore_ascii_case(name))
        .ok_or_else(|| {
            ApiError::new(
                Code::NOT_FOUND,
                format!("there is no consumer group {name}"),
            )
        })
}

/// Parses the id of a Kafka group.
pub(crate) fn kafka_id(text: &str) -> Result<GroupId, ApiError> {
    GroupId::parse(text).map_err(|error| ApiError::invalid(error.to_string()))
}

/// Checks the name of a new group: it must have 1 to 50 letters, digits, dots, dashes or underscores, and start and end
/// with a letter or digit.
pub(crate) fn check_name(name: &str) -> Result<(), ApiError> {
    let bytes = name.as_bytes();
    let first_and_last = [bytes.first(), bytes.last()];
    let is_valid = bytes.len() <= MAX_CONSUMER_GROUP_CHARS
        && first_and_last
            .iter()
            .all(|byte| byte.is_some_and(u8::is_ascii_alphanumeric))
        && bytes
            .iter()
            .all(|byte| byte.is_ascii_alphanumeric() || b".-_".contains(byte));
    if is_valid {
        Ok(())
    } else {
        Err(ApiError::invalid(
            "a consumer group name must have 1 to 50 letters, digits, dots, dashes and \
             underscores, and start and end with a letter or digit",
        ))
    }
}

#[cfg(test)]
mod tests {
    use super::check_name;

    #[test]
    fn consumer_group_names_follow_the_event_hubs_rules() {
        let longest = "x".repeat(50);
        let too_long = "x".repeat(51);
        for good in ["a", "my-group_1.x", longest.as_str()] {
            check_name(good).unwrap();
        }
        for bad in ["", "-a", "a-", "a b", "$x", "ü", too_long.as_str()] {
            assert!(check_name(bad).is_err(), "{bad}");
        }
    }
}
