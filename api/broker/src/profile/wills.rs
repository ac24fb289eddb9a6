//! Copies a profile's publish rules to partitions, which check an MQTT will against them before publishing it.
//!
//! A will is checked at CONNECT, so a partition needs the rules only once the profile is edited, or replaces another.

use futures::future::join_all;
use roost_actors::HubClient;
use roost_edge::Refusal;
use roost_model::kv::Transaction;
use roost_model::plain::{self, PublishRules};
use roost_model::{ErrorCode, PartitionId, codec};

use super::Profile;
use crate::template::Template;

const MAX_ATTEMPTS: usize = 10;

/// A callback that returns the encoded rules to store, or `None` to delete them. It is called again after a conflicting
/// write.
type LoadRules<'a> = &'a (dyn Fn() -> Result<Option<Vec<u8>>, Refusal> + Sync);

pub(super) fn encode_rules(profile: &Profile) -> Vec<u8> {
    let texts = |templates: &[Template]| {
        Vec::from_iter(
            templates
                .iter()
                .map(|template| template.as_str().to_owned()),
        )
    };
    let rules = PublishRules::new(texts(&profile.publish), texts(&profile.deny_publish));
    codec::encode(plain::VERSION, &rules)
}

/// Writes a profile's rules to all partitions. Unchanged rules are written too, so that a concurrent writer's version
/// check fails.
pub(super) async fn write_rules(
    client: &HubClient,
    name: &str,
    load_rules: LoadRules<'_>,
) -> Result<(), Refusal> {
    let mut writes = Vec::new();
    for partition in client.partitions() {
        writes.push(copy_rules(client, partition, name, load_rules, true));
    }
    join_all(writes).await.into_iter().collect()
}

/// Writes a profile's rules to one partition, if they differ from the stored ones or `is_forced` is set.
pub(super) async fn copy_rules(
    client: &HubClient,
    partition: PartitionId,
    name: &str,
    load_rules: LoadRules<'_>,
    is_forced: bool,
) -> Result<(), Refusal> {
    let key = PublishRules::key(name);
    for _ in 0..MAX_ATTEMPTS {
        let stored = client
            .read_entries(partition, vec![key.clone()])
            .await?
            .pop()
            .flatten();
        let (etag, value) = stored.map(|entry| (entry.etag, entry.value)).unzip();
        let rules = load_rules()?;
        if rules == value && !is_forced {
            return Ok(());
        }
        let mut write = Transaction::default().expect(key.clone(), etag);
        write.writes.push((key.clone(), rules));
        match client.commit(partition, write).await {
            Ok(_) => return Ok(()),
            Err(error) if error.code() == ErrorCode::PreconditionFailed => {}
            Err(error) => return Err(error.into()),
        }
    }
    let reason = format!("the profile {name:?} is being changed by other requests: try again");
    Err(Refusal::new(ErrorCode::ServiceUnavailable, reason))
}
