//! Id scopes, registration ids, and the address that names both.

use crate::error::Error;

const MAX_ID_CHARS: usize = 128;
const MAX_SCOPE_CHARS: usize = 32;

/// The id of a registration, an enrollment or a group. Ids are case-insensitive.
#[derive(Debug, Clone, PartialEq, Eq, bincode::Encode, bincode::Decode)]
pub(crate) struct Id(String);

/// `{scope}/registrations/{id}`, as written in an MQTT user name or an AMQP link address. Neither part is checked.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct DeviceAddress<'a> {
    pub scope: &'a str,
    pub registration_id: &'a str,
}

impl Id {
    /// Parses an id. `field` names it in the error. Source: DPS documentation, "Terminology", registration ID.
    pub(crate) fn parse(field: &str, text: &str) -> Result<Id, Error> {
        let allowed = |byte: u8| byte.is_ascii_alphanumeric() || b"-._:".contains(&byte);
        if (1..=MAX_ID_CHARS).contains(&text.len()) && text.bytes().all(allowed) {
            return Ok(Id(text.to_owned()));
        }
        Err(Error::invalid(format!(
            "invalid {field} {:?}: must be 1 to {MAX_ID_CHARS} characters of A-Z, a-z, 0-9, `-._:`",
            excerpt(text)
        )))
    }

    /// Returns the id as it was written.
    pub(crate) fn as_str(&self) -> &str {
        &self.0
    }

    /// Returns the id in lower case, under which it is stored.
    pub(crate) fn key(&self) -> String {
        self.0.to_ascii_lowercase()
    }

    pub(crate) fn matches(&self, other: &str) -> bool {
        self.0.eq_ignore_ascii_case(other)
    }
}

impl<'a> DeviceAddress<'a> {
    /// Reads a user name or an address. `amqps://{host}/` or `/` may precede it, and `/api-version=…` may follow.
    pub fn parse(text: &'a str) -> Option<DeviceAddress<'a>> {
        let path = match text.strip_prefix("amqps://") {
            Some(rest) => rest.split_once('/')?.1,
            None => text.strip_prefix('/').unwrap_or(text),
        };
        let mut segments = path.splitn(4, '/');
        let scope = segments.next()?;
        let segment = segments.next()?;
        let id = segments.next()?;
        // An ordinary user name has the same form if the hub's name looks like a scope and the device is named
        // `registrations`. Its third segment is then a query string, not an id.
        let is_query = id.is_empty() || id.contains(['?', '=']);
        (is_scope(scope) && segment.eq_ignore_ascii_case("registrations") && !is_query).then_some(
            DeviceAddress {
                scope,
                registration_id: id,
            },
        )
    }
}

/// Returns `true` if an MQTT user name is a provisioning address.
pub fn is_provisioning_name(user_name: &str) -> bool {
    DeviceAddress::parse(user_name).is_some()
}

/// Checks the form of a registration id.
///
/// # Errors
/// 400004 if the id is invalid.
pub fn check_registration_id(text: &str) -> Result<(), Error> {
    Id::parse("registrationId", text).map(drop)
}

fn is_scope(text: &str) -> bool {
    text.len() <= MAX_SCOPE_CHARS
        && text.starts_with(|first: char| first.is_ascii_digit())
        && text.bytes().all(|byte| byte.is_ascii_alphanumeric())
}

pub(crate) fn check_scope(text: &str) -> Result<(), Error> {
    if is_scope(text) {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "invalid idScope {:?}: must be a digit, then letters and digits, at most {MAX_SCOPE_CHARS} in all",
        excerpt(text)
    )))
}

/// Truncates client input for error messages.
pub(crate) fn excerpt(text: &str) -> String {
    format!("{text:.*}", MAX_ID_CHARS + 1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_address_formats_of_all_sdks_are_parsed() {
        for text in [
            "0ne0099C5CB/registrations/Pump-7",
            "0ne0099C5CB/registrations/Pump-7/api-version=2019-03-31&ClientVersion=a%2F1",
            "/0ne0099C5CB/registrations/Pump-7",
            "amqps://hub.example/0ne0099C5CB/registrations/Pump-7",
        ] {
            let address = DeviceAddress::parse(text).unwrap();
            assert_eq!(address.scope, "0ne0099C5CB", "{text}");
            assert_eq!(address.registration_id, "Pump-7", "{text}");
        }
    }

    #[test]
    fn hub_device_user_names_are_not_provisioning_addresses() {
        for text in [
            "hub.example/registrations/?api-version=1",
            "127.0.0.1/registrations/module/?api-version=1",
            "1hub/registrations/?api-version=1",
            "1hub/registrations/api-version=1",
            "1hub/registrations/",
            "pump-7",
        ] {
            assert!(!is_provisioning_name(text), "{text}");
        }
    }

    #[test]
    fn an_invalid_id_is_refused_with_its_field() {
        assert!(Id::parse("registrationId", "aa:bb-1.2_3").is_ok());
        for text in ["", "a b", "a/b", "ä", &"x".repeat(129)] {
            let error = Id::parse("registrationId", text).unwrap_err();
            assert!(error.message().starts_with("invalid registrationId"));
        }
    }
}
