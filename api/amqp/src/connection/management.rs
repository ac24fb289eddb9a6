//! `$management`: properties of the event stream and its partitions.
//!
//! Source: azure-sdk-for-js, `sdk/eventhub/event-hubs/src/managementClient.ts`.

use roost_actors::client::{HubClient, HubError, PartitionInfo};
use roost_edge::Refusal;
use roost_model::{Action, ErrorCode, PartitionId, Timestamp};

use super::{Connection, Done};
use crate::backlog::DeliveryGuard;
use crate::codec::delivery_state::DeliveryState;
use crate::codec::message::Message;
use crate::codec::performative::{AmqpError, condition};
use crate::codec::{Array, Map, Value};
use crate::engine::Delivery;
use crate::entity;
use crate::grants::Subject;
use crate::link::Service;
use crate::message::{last_sequence, text};
use crate::request::{ReplyTo, property};

/// The sequence number epoch of a stream without geo-replication.
const NO_EPOCH: i32 = -1;

/// The subject of a management request.
enum ManagementSubject {
    Stream,
    Partition(PartitionId),
}

impl Connection {
    pub(super) fn on_management_request(&mut self, delivery: &Delivery, guard: DeliveryGuard) {
        let Some((to, message)) = self.decode_request(delivery, guard) else {
            return;
        };
        let token = property(&message, "security_token");
        if let Some(to) =
            self.delay_for_signing_key(Service::Management, to, &delivery.payload, token)
        {
            self.serve_management(to, &message);
        }
    }

    pub(super) fn serve_management(&mut self, to: ReplyTo, message: &Message) {
        let name = property(message, "name").unwrap_or_default().to_owned();
        let inline_result = self.accept_inline_token(message);
        let authorized = self.authorize_management(&name, inline_result);
        let parsed =
            authorized.and_then(|()| parse_subject(message, self.edge.client().partition_count()));
        match parsed {
            Ok(subject) => {
                let hub = self.edge.client().clone();
                self.start_work(async move {
                    let response = match read_properties(&hub, &name, subject).await {
                        Ok(map) => to.response(200, "OK", &Value::Map(map)),
                        Err(error) => error_response(&to, &Refusal::from(error)),
                    };
                    Done::Response {
                        service: Service::Management,
                        to,
                        response,
                    }
                });
            }
            Err(refusal) => {
                if self.drops_unless_primary() {
                    return;
                }
                let peer = &self.peer;
                tracing::info!(hub = self.hub_label(), %peer, code = %refusal.code(), "management request refused: {refusal}");
                let response = error_response(&to, &refusal);
                self.reply(Service::Management, to, response);
            }
        }
    }

    /// Decodes and settles a request. A malformed one is rejected, because it has no reply address and the client would
    /// otherwise keep waiting.
    pub(super) fn decode_request(
        &mut self,
        delivery: &Delivery,
        guard: DeliveryGuard,
    ) -> Option<(ReplyTo, Message)> {
        let decoded = Message::decode(&delivery.payload);
        let state = match &decoded {
            Ok(_) => DeliveryState::Accepted,
            Err(error) => {
                let peer = &self.peer;
                tracing::debug!(%peer, %error, "a request cannot be read");
                let error = AmqpError::new(condition::DECODE_ERROR, error.to_string());
                DeliveryState::rejected(error)
            }
        };
        // Fails only if the link is gone.
        let _ = self.engine.settle(delivery.link, delivery.delivery, state);
        let session = self.links.get(&delivery.link)?.session;
        let message = decoded.ok()?;
        Some((ReplyTo::of(session, &message, guard), message))
    }

    /// Accepts a request's `security_token` as if it had been put on `$cbs`, which the .NET client skips. Source:
    /// azure-sdk-for-net, `AmqpConnectionScope.cs` (`CreateManagementLinkAsync`), `AmqpMessageConverter.cs`
    /// (`CreateEventHubPropertiesRequest`).
    fn accept_inline_token(&mut self, message: &Message) -> Result<(), Refusal> {
        let Some(token) = property(message, "security_token") else {
            return Ok(());
        };
        if self.grants.has_policy_token(token) {
            return Ok(());
        }
        let subject = Subject::of(token)?;
        self.bind_by_token(token)?;
        self.check_token_limit(&subject)?;
        match subject {
            Subject::Policy(scope) => self.put_policy_token(scope, token.to_owned()),
            Subject::Device(_) => Err(Refusal::new(
                ErrorCode::IotHubUnauthorizedAccess,
                "a device token grants no access to the event stream",
            )),
        }
    }

    /// Authorizes a management request. An invalid inline token (`inline_result`) is ignored if an earlier token grants
    /// access.
    fn authorize_management(
        &self,
        name: &str,
        inline_result: Result<(), Refusal>,
    ) -> Result<(), Refusal> {
        if !self.grants.has_policies() && inline_result.as_ref().is_err_and(Refusal::is_misdirected)
        {
            return inline_result;
        }
        self.check_stream(name)?;
        let grant = self.authorize_link(&[name, "$management"], Action::ReadEvents);
        grant
            .map(drop)
            .map_err(|refusal| inline_result.err().unwrap_or(refusal))
    }

    pub(super) fn check_stream(&self, name: &str) -> Result<(), Refusal> {
        if self.edge.is_event_stream(name) {
            return Ok(());
        }
        if self.edge.client().partition_count() == 0 {
            // Clients would treat the not-found error below as permanent.
            let reason = "this node has not loaded the hub yet";
            return Err(Refusal::new(ErrorCode::ServiceUnavailable, reason));
        }
        let hub = self.edge.hub();
        let disclosed_hub = self.grants.has_policies().then_some(&hub);
        Err(entity::no_stream(name, disclosed_hub))
    }
}

pub(super) fn error_response(to: &ReplyTo, refusal: &Refusal) -> bytes::Bytes {
    let code = refusal.code();
    let status = match code {
        ErrorCode::PartitionNotFound => 404,
        code => i32::from(code.http_status()),
    };
    to.response(status, &format!("{}: {refusal}", code.name()), &Value::Null)
}

fn parse_subject(message: &Message, partitions: u16) -> Result<ManagementSubject, Refusal> {
    let invalid = |reason: &str| Refusal::new(ErrorCode::ArgumentInvalid, reason);
    if property(message, "operation") != Some("READ") {
        return Err(invalid("the operation must be READ"));
    }
    match property(message, "type") {
        Some("com.microsoft:eventhub") => Ok(ManagementSubject::Stream),
        Some("com.microsoft:partition") => {
            let properties = message.application_properties.as_ref();
            let value = properties.and_then(|properties| properties.get("partition"));
            let name = value.and_then(text).unwrap_or_default();
            let number = name.parse().ok().map(PartitionId);
            let partition = number.ok_or_else(|| entity::no_partition(&name, partitions))?;
            entity::check_partition(partition, partitions)?;
            Ok(ManagementSubject::Partition(partition))
        }
        _ => Err(invalid(
            "the type must be com.microsoft:eventhub or com.microsoft:partition",
        )),
    }
}

async fn read_properties(
    hub: &HubClient,
    name: &str,
    subject: ManagementSubject,
) -> Result<Map, HubError> {
    match subject {
        ManagementSubject::Stream => {
            let count = hub.partition_count();
            let ids = (0..count).map(|number| number.to_string());
            Ok(Map::new()
                .string("name", name)
                .string("type", "com.microsoft:eventhub")
                // The hub's creation time is not stored.
                .string("created_at", Value::Timestamp(0))
                .string("partition_count", i32::from(count))
                .string("partition_ids", Array::strings(ids))
                // Required by the Go client: azure-sdk-for-go, `azeventhubs/mgmt.go` (`newEventHubProperties`). A value
                // above 1 means replication between regions.
                .string("georeplication_factor", 1_i32))
        }
        ManagementSubject::Partition(partition) => {
            let info = hub.partition_info(partition).await?;
            Ok(partition_map(name, partition, info))
        }
    }
}

fn partition_map(name: &str, partition: PartitionId, info: PartitionInfo) -> Map {
    let last = last_sequence(info);
    let begin = i64::try_from(info.begin_sequence.get()).unwrap_or(i64::MAX);
    let enqueued_at = info.last_enqueued_at.unwrap_or(Timestamp::NEVER);
    Map::new()
        .string("name", name)
        .string("type", "com.microsoft:partition")
        .string("partition", partition.to_string())
        .string("begin_sequence_number", begin)
        .string("last_enqueued_sequence_number", last)
        // The Rust client requires the second field: azure-sdk-for-rust, `common/management.rs`
        // (`get_eventhub_partition_properties`). Epochs exist only with geo-replication.
        .string("begin_sequence_number_epoch", NO_EPOCH)
        .string("last_enqueued_sequence_number_epoch", NO_EPOCH)
        .string("last_enqueued_offset", last.to_string())
        .string(
            "last_enqueued_time_utc",
            Value::Timestamp(i64::try_from(enqueued_at.as_millis()).unwrap_or(i64::MAX)),
        )
        .string(
            "is_partition_empty",
            info.begin_sequence == info.next_sequence,
        )
}
