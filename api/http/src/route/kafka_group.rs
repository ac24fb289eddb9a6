//! `/messages/events/kafkaGroups`: lists, shows, deletes and resets the consumer groups of Kafka clients.

use std::time::Duration;

use roost_actors::client::ReadFrom;
use roost_admin::kafka::{
    KafkaGroup, KafkaGroupDetails, KafkaGroupReset, KafkaMember, KafkaPartition,
};
use roost_admin::monitor::PartitionLag;
use roost_groups::{GroupDescription, GroupSummary, MemberDescription};
use roost_model::{PartitionId, Timestamp};
use roost_service::prelude::*;

use crate::audit::Record;
use crate::call::Call;
use crate::error::ApiError;
use crate::group::kafka_id;
use crate::respond::{self, HandlerResult};

/// Lists the consumer groups of Kafka clients. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/messages/events/kafkaGroups", operation_id = "listKafkaGroups",
    responses((status = 200, body = Vec<KafkaGroup>), (status = 503))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    let groups = call.hub().kafka_groups().await?;
    respond::document(&Vec::from_iter(groups.iter().map(group_document)))
}

/// Shows a Kafka group's members, offsets and lag. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/messages/events/kafkaGroups/{group}", operation_id = "getKafkaGroup",
    responses((status = 200, body = KafkaGroupDetails), (status = 404), (status = 503))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    let id = kafka_id(call.params.get("group"))?;
    let group = call.hub().kafka_group(&id).await?;
    let report = call
        .monitor()
        .kafka_group_lag(call.edge(), group.summary.clone())
        .await;
    let lags = Vec::from_iter(
        report
            .consumer_groups
            .into_iter()
            .flat_map(|lag| lag.partitions),
    );
    respond::document(&KafkaGroupDetails {
        group: group_document(&group.summary),
        epoch: group.epoch,
        assignor: (!group.assignor.is_empty()).then(|| group.assignor.clone()),
        members: group.members.iter().map(member_document).collect(),
        partitions: (0..call.hub().partition_count())
            .map(|number| partition_document(PartitionId(number), &group, &lags))
            .collect(),
    })
}

/// Deletes a Kafka group with its offsets. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/messages/events/kafkaGroups/{group}", operation_id = "deleteKafkaGroup",
    responses((status = 204), (status = 404), (status = 409, description = "The group has members"), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let id = kafka_id(call.params.get("group"))?;
    call.hub().delete_kafka_group(&id).await?;
    respond::no_content()
}

/// Sets a Kafka group's offsets in all partitions, and creates the group unless it exists. Roost extension.
#[cfg_attr(test, utoipa::path(post, path = "/messages/events/kafkaGroups/{group}/reset",
    operation_id = "resetKafkaGroup",
    request_body = KafkaGroupReset,
    responses(
        (status = 204),
        (status = 403, description = "The hub has `kafka.max_groups` groups"),
        (status = 409, description = "The group has members"),
        (status = 503))))]
pub(crate) async fn reset(mut call: Call) -> HandlerResult {
    let id = kafka_id(call.params.get("group"))?;
    let request: KafkaGroupReset = call.json().await?;
    let Some(to) = request.to else {
        return Err(ApiError::missing("to is missing"));
    };
    let from = position(&to)?;
    Record::set_details(&call.request, &format!("to {to}"));
    call.hub().reset_kafka_group(&id, from).await?;
    respond::no_content()
}

fn position(to: &str) -> Result<ReadFrom, ApiError> {
    match to.to_ascii_lowercase().as_str() {
        "earliest" => Ok(ReadFrom::Earliest),
        "latest" => Ok(ReadFrom::Latest),
        // As in Kafka, a time includes the events of that millisecond.
        _ => Timestamp::parse_strict(to)
            .map(|time| ReadFrom::EnqueuedAfter(time.saturating_sub(Duration::from_millis(1))))
            .map_err(|error| {
                ApiError::invalid(format!(
                    "to is not earliest, latest or a valid time: {error}"
                ))
            }),
    }
}

fn group_document(group: &GroupSummary) -> KafkaGroup {
    KafkaGroup {
        name: group.id.to_string(),
        state: group.state.as_str().to_owned(),
        protocol: group.protocol.map(|protocol| protocol.as_str().to_owned()),
        member_count: group.member_count,
        expiry_time: group.expires_at.map(Timestamp::to_iso),
    }
}

fn member_document(member: &MemberDescription) -> KafkaMember {
    let client = member.client.clone();
    KafkaMember {
        member_id: client.member_id,
        instance_id: client.instance_id,
        client_id: client.client_id,
        host: client.host,
        partitions: member.partitions.iter().map(|id| id.get()).collect(),
    }
}

fn partition_document(
    id: PartitionId,
    group: &GroupDescription,
    lags: &[PartitionLag],
) -> KafkaPartition {
    let mut members = group.members.iter();
    let owner = members.find(|member| member.partitions.contains(&id));
    let commit = group.summary.offsets.get(&id);
    let lag = lags.iter().find(|lag| lag.partition == id.get());
    KafkaPartition {
        partition: id.get(),
        owner: owner.map(|member| member.client.member_id.clone()),
        offset: commit.map(|(offset, _)| offset.get()),
        committed_time: commit.map(|(_, at)| at.to_iso()),
        unread_events: lag.map(|lag| lag.events),
        age_seconds: lag.and_then(|lag| lag.age_seconds),
    }
}

#[cfg(test)]
mod tests {
    use actix_web::http::Method;

    use super::*;
    use crate::router;

    #[test]
    fn a_position_is_an_end_of_the_stream_or_a_time_with_a_zone() {
        assert_eq!(position("earliest").unwrap(), ReadFrom::Earliest);
        assert_eq!(position("Latest").unwrap(), ReadFrom::Latest);
        assert_eq!(
            position("2026-05-01T00:00:00Z").unwrap(),
            ReadFrom::EnqueuedAfter(Timestamp(1_777_593_599_999))
        );
        for bad in ["", "first", "500", "2026-05-01T00:00:00"] {
            assert_eq!(position(bad).unwrap_err().code().number, 400_004, "{bad}");
        }
    }

    #[test]
    fn a_group_id_in_a_path_may_contain_any_character() {
        let path = "/messages/events/kafkaGroups/A%2Freset%252F%0A%00";
        let found = router::find(&Method::GET, path).unwrap();
        let id = kafka_id(found.params.get("group")).unwrap();
        assert_eq!(id.as_str(), "A/reset%2F\n\0");
    }
}
