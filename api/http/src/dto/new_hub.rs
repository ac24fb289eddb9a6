//! The documents of `POST /admin/hubs`.

use std::collections::BTreeMap;

use roost_cluster::{HubSettings, NewUnit};
use roost_model::limits::{DEFAULT_PARTITIONS, MAX_PARTITIONS, MAX_REPLICATION};
use roost_model::{HubConfiguration, HubName, SharedAccessPolicy};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::error::ApiError;

/// A hub that is to be created.
#[derive(Debug, Deserialize, ToSchema)]
#[schema(as = NewHub)]
pub(crate) struct NewHubRequest {
    /// The host name in its connection strings.
    #[schema(example = "b.example.com")]
    name: Option<String>,
    /// Further names and addresses that clients may write.
    aliases: Option<Vec<String>>,
    /// Fixed for the hub's life; 4 when absent.
    #[schema(minimum = 1, maximum = 128)]
    partitions: Option<i64>,
    /// Replicas of each partition; as the first hub has when absent.
    #[schema(minimum = 1, maximum = 7)]
    replication: Option<i64>,
    /// The nodes on which it is to live; any when absent.
    pub(crate) nodes: Option<Vec<u64>>,
}

/// A hub that was created.
#[derive(Serialize, ToSchema)]
#[schema(as = CreatedHub)]
#[serde(rename_all = "camelCase")]
pub(crate) struct CreatedHubDocument {
    pub(crate) name: String,
    pub(crate) partitions: u16,
    /// By the name of the policy.
    pub(crate) connection_strings: BTreeMap<String, String>,
}

impl NewHubRequest {
    /// Checks the request and fills in the defaults.
    pub(crate) fn into_unit(
        self,
        default_replication: u8,
        policies: Vec<SharedAccessPolicy>,
    ) -> Result<NewUnit, ApiError> {
        let name = self
            .name
            .ok_or_else(|| ApiError::missing("a hub needs a name"))?;
        let mut configuration = HubConfiguration::new(host_name("name", &name)?);
        for alias in self.aliases.unwrap_or_default() {
            configuration.aliases.push(host_name("aliases", &alias)?);
        }
        configuration
            .validate()
            .map_err(|error| ApiError::invalid(error.to_string()))?;
        let policies = policies
            .into_iter()
            .map(|policy| (policy.name.clone(), policy));
        Ok(NewUnit {
            partitions: count(
                "partitions",
                self.partitions,
                DEFAULT_PARTITIONS,
                MAX_PARTITIONS,
            )?,
            replication: count(
                "replication",
                self.replication,
                default_replication,
                MAX_REPLICATION,
            )?,
            settings: HubSettings::new(configuration, policies.collect()),
        })
    }
}

fn host_name(member: &str, text: &str) -> Result<HubName, ApiError> {
    HubName::parse(text).map_err(|error| ApiError::invalid(format!("{member}: {error}")))
}

fn count<T: TryFrom<i64> + Into<i64>>(
    member: &str,
    given: Option<i64>,
    default: T,
    most: T,
) -> Result<T, ApiError> {
    let (given, most) = (given.unwrap_or(default.into()), most.into());
    let count = T::try_from(given)
        .ok()
        .filter(|_| (1..=most).contains(&given));
    count.ok_or_else(|| ApiError::invalid(format!("{member} lies between 1 and {most}")))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::json;

    fn unit(text: &str) -> Result<NewUnit, ApiError> {
        json::read::<NewHubRequest>("the body", text)?.into_unit(3, Vec::new())
    }

    #[test]
    fn a_name_is_enough_and_a_wrong_member_is_named() {
        let plain = unit(r#"{"name":"B.example"}"#).unwrap();
        assert_eq!(
            (plain.partitions, plain.replication),
            (DEFAULT_PARTITIONS, 3)
        );
        let most = unit(&format!(
            r#"{{"name":"b","replication":{MAX_REPLICATION}}}"#
        ));
        assert_eq!(most.unwrap().replication, 7);
        for (text, member) in [
            ("{}", "name"),
            (r#"{"name":"b c"}"#, "name"),
            (r#"{"name":"b","aliases":[""]}"#, "aliases"),
            (r#"{"name":"b","partitions":0}"#, "partitions"),
            (r#"{"name":"b","partitions":65540}"#, "partitions"),
            (r#"{"name":"b","replication":8}"#, "replication"),
            (r#"{"name":"b","machines":[1]}"#, "machines"),
        ] {
            let error = unit(text).unwrap_err();
            assert!(error.text().contains(member), "{text}: {error}");
        }
    }
}
