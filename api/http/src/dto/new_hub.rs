//! Checks the body of `POST /admin/hubs`.

use roost_admin::NewHub;
use roost_cluster::{HubDefinition, HubSettings};
use roost_model::limits::{DEFAULT_PARTITIONS, MAX_PARTITIONS, MAX_REPLICATION};
use roost_model::{HubConfiguration, HubName, SharedAccessPolicy};

use crate::error::ApiError;

/// Checks the request and fills in the defaults.
pub(crate) fn check_new_hub(
    request: NewHub,
    default_replication: u8,
    policies: Vec<SharedAccessPolicy>,
) -> Result<HubDefinition, ApiError> {
    let name = request
        .name
        .ok_or_else(|| ApiError::missing("a hub needs a name"))?;
    let mut configuration = HubConfiguration::new(host_name("name", &name)?);
    for alias in request.aliases.unwrap_or_default() {
        configuration.aliases.push(host_name("aliases", &alias)?);
    }
    configuration
        .validate()
        .map_err(|error| ApiError::invalid(error.to_string()))?;
    let policies = policies
        .into_iter()
        .map(|policy| (policy.name.clone(), policy));
    Ok(HubDefinition {
        partitions: count(
            "partitions",
            request.partitions,
            DEFAULT_PARTITIONS,
            MAX_PARTITIONS,
        )?,
        replication: count(
            "replication",
            request.replication,
            default_replication,
            MAX_REPLICATION,
        )?,
        settings: HubSettings::new(configuration, policies.collect()),
    })
}

fn host_name(field: &str, text: &str) -> Result<HubName, ApiError> {
    HubName::parse(text).map_err(|error| ApiError::invalid(format!("{field}: {error}")))
}

fn count<T: TryFrom<i64> + Into<i64>>(
    field: &str,
    requested: Option<i64>,
    default: T,
    limit: T,
) -> Result<T, ApiError> {
    let requested = requested.unwrap_or(default.into());
    let limit = limit.into();
    let count = T::try_from(requested)
        .ok()
        .filter(|_| (1..=limit).contains(&requested));
    count.ok_or_else(|| ApiError::invalid(format!("{field} must be between 1 and {limit}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json;

    fn parse(text: &str) -> Result<HubDefinition, ApiError> {
        check_new_hub(json::read("the body", text)?, 3, Vec::new())
    }

    #[test]
    fn only_the_name_is_required_and_errors_name_the_field() {
        let plain = parse(r#"{"name":"B.example"}"#).unwrap();
        assert_eq!(
            (plain.partitions, plain.replication),
            (DEFAULT_PARTITIONS, 3)
        );
        let limit = parse(&format!(
            r#"{{"name":"b","replication":{MAX_REPLICATION}}}"#
        ));
        assert_eq!(limit.unwrap().replication, 7);
        for (text, field) in [
            ("{}", "name"),
            (r#"{"name":"b c"}"#, "name"),
            (r#"{"name":"b","aliases":[""]}"#, "aliases"),
            (r#"{"name":"b","partitions":0}"#, "partitions"),
            (r#"{"name":"b","partitions":65540}"#, "partitions"),
            (r#"{"name":"b","replication":8}"#, "replication"),
            (r#"{"name":"b","machines":[1]}"#, "machines"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.text().contains(field), "{text}: {error}");
        }
    }
}
