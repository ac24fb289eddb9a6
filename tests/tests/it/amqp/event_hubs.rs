//! The requests of each Event Hubs client, and the responses that it accepts, according to its source code.
//!
//! | client | source |
//! |---|---|
//! | .NET | azure-sdk-for-net, `Azure.Messaging.EventHubs/src/Amqp` |
//! | Go | azure-sdk-for-go, `sdk/messaging/azeventhubs` |
//! | Java | azure-sdk-for-java, `sdk/core/azure-core-amqp`, `sdk/eventhubs/azure-messaging-eventhubs` |
//! | JavaScript | azure-sdk-for-js, `sdk/core/core-amqp`, `sdk/eventhub/event-hubs` |
//! | Rust | azure-sdk-for-rust, `sdk/eventhubs/azure_messaging_eventhubs`; fe2o3-amqp |

use std::time::Duration;

use roost_amqp::codec::message::{Body, Message, MessageId, Properties};
use roost_amqp::codec::performative::{Attach, Performative, Transfer};
use roost_amqp::codec::terminus::Source;
use roost_amqp::codec::{Encode as _, Map, Role, SenderSettleMode, Value};
use roost_harness::amqp::{Peer, frames};
use roost_harness::from_now;
use roost_model::{SymmetricKey, sign};

use crate::fixture::{RawAmqp, event_stream, file, node};

const REQUESTS: u32 = 40;
const RESPONSES: u32 = 41;
const HOUR: Duration = Duration::from_secs(3_600);

/// A field of the connection string of the event stream.
fn connection_field(name: &str) -> &'static str {
    let mut fields = file().event_hub.split(';');
    fields.find_map(|field| field.strip_prefix(name)).unwrap()
}

/// Builds a token as Event Hubs clients do: the resource has a scheme, and the signing key is not base64-decoded.
fn token() -> String {
    token_for(&format!("amqps%3a%2f%2f{}%2f{}", host(), event_stream()))
}

fn host() -> &'static str {
    connection_field("Endpoint=sb://").trim_end_matches('/')
}

fn token_for(resource: &str) -> String {
    let key = connection_field("SharedAccessKey=").as_bytes().to_vec();
    let key = SymmetricKey::from_bytes(key).unwrap();
    let policy = connection_field("SharedAccessKeyName=");
    sign(resource, &key, from_now(HOUR), Some(policy))
}

/// Attaches the management links as .NET does: `RequestResponseAmqpLink.cs` of azure-amqp.
fn attach_management(peer: &mut Peer) {
    let properties = Map::new().symbol("com.microsoft:timeout", 60_000_u32);
    let sender = Attach {
        name: "duplex1:1:1:sender".to_owned(),
        snd_settle_mode: SenderSettleMode::Settled,
        source: Some(Source::default()),
        properties: Some(properties.clone()),
        ..frames::attach(REQUESTS, Role::Sender, "$management")
    };
    let receiver = Attach {
        name: "duplex1:1:1:receiver".to_owned(),
        snd_settle_mode: SenderSettleMode::Settled,
        properties: Some(properties),
        ..frames::attach(RESPONSES, Role::Receiver, "$management")
    };
    peer.attached(&sender).unwrap();
    peer.attached(&receiver).unwrap();
    peer.say(&frames::credit(RESPONSES, 0, 50)).unwrap();
}

/// Sends a management request and returns the response's status, description and body.
fn management_request(peer: &mut Peer, headers: Map) -> (Value, String, Value) {
    let id = MessageId::String("svc1".to_owned());
    let request = Message {
        properties: Some(Properties {
            message_id: Some(id.clone()),
            reply_to: Some(format!("$management {RESPONSES}")),
            ..Properties::default()
        }),
        application_properties: Some(headers),
        ..Message::default()
    };
    let transfer = Transfer {
        settled: Some(true),
        ..frames::transfer(REQUESTS, 1_000)
    };
    peer.say_with(&transfer, &request.to_bytes()).unwrap();
    let frame = peer.await_said("a response", |frame| {
        matches!(frame.performative, Performative::Transfer(_))
    });
    let response = Message::decode(&frame.unwrap().payload).unwrap();
    assert_eq!(response.properties.unwrap().correlation_id, Some(id));
    let headers = response.application_properties.unwrap();
    let description = headers.get("status-description").and_then(Value::as_text);
    (
        headers.get("status-code").unwrap().clone(),
        description.unwrap().to_owned(),
        response.body.to_value().unwrap().unwrap(),
    )
}

fn read(kind: &'static str, name: &str) -> Map {
    Map::new()
        .string("operation", "READ")
        .string("type", kind)
        .string("name", name)
}

/// Asserts that `body` has each key that a client requires, with the required type.
fn assert_types(body: &Value, required: &[(&str, &str)]) {
    let Value::Map(map) = body else {
        panic!("{body:?} is no map")
    };
    for (key, expected) in required {
        let kind = match map.get(key) {
            Some(Value::String(_)) => "string",
            Some(Value::Timestamp(_)) => "timestamp",
            Some(Value::Int(_)) => "int",
            Some(Value::Long(_)) => "long",
            Some(Value::Boolean(_)) => "boolean",
            Some(Value::Array(_)) => "array",
            other => panic!("{key} is {other:?}"),
        };
        assert_eq!(kind, *expected, "{key}");
    }
}

/// Microsoft.Azure.EventHubs, which Azure Functions up to 4.x use: `SharedAccessSignatureTokenProvider.cs`.
#[tokio::test]
async fn a_token_for_an_http_resource_opens_the_partition_that_it_names() {
    let token = |path: &str| {
        let resource = format!("http://{}/{path}", host());
        let encoded = resource.replace(':', "%3A").replace('/', "%2F");
        token_for(&encoded.replace('$', "%24"))
    };
    let partition = |id| format!("{}/ConsumerGroups/$Default/Partitions/{id}", event_stream());
    let mut peer = RawAmqp::open(node(0));
    let for_partition = token(&format!("{}/", partition(0)));
    assert_eq!(peer.put_token(&for_partition).unwrap(), 200);
    let reader = |handle, id| frames::attach(handle, Role::Receiver, &partition(id));
    peer.attached(&reader(10, 0)).unwrap();
    assert!(peer.attach(&reader(11, 1)).unwrap().is_err());

    let mut peer = RawAmqp::open(node(0));
    attach_management(&mut peer);
    let request = read("com.microsoft:eventhub", &event_stream());
    let (status, description, _) =
        management_request(&mut peer, request.string("security_token", token("")));
    assert_eq!(status, Value::Int(200), "{description}");
}

/// .NET puts no token on `$cbs` before a management request: `AmqpConnectionScope.CreateManagementLinkAsync`.
#[tokio::test]
async fn a_management_request_may_carry_its_own_token() {
    let stream = event_stream();
    let mut peer = RawAmqp::open(node(0));
    attach_management(&mut peer);
    let hub_request = || read("com.microsoft:eventhub", &stream);
    let (status, _, _) = management_request(&mut peer, hub_request());
    assert_eq!(status, Value::Int(401), "without a token");
    let wrong = token().replace("sig=", "sig=AAAA");
    let (status, _, _) =
        management_request(&mut peer, hub_request().string("security_token", wrong));
    assert_eq!(status, Value::Int(401), "with a wrong one");

    let request = hub_request().string("security_token", token());
    let (status, description, body) = management_request(&mut peer, request);
    assert_eq!(status, Value::Int(200), "{description}");
    assert_types(
        &body,
        &[
            ("name", "string"),
            ("type", "string"),
            ("created_at", "timestamp"),
            ("partition_count", "int"),
            ("partition_ids", "array"),
            // Go, `mgmt.go`: newEventHubProperties.
            ("georeplication_factor", "int"),
        ],
    );

    let partition = || {
        let request = read("com.microsoft:partition", &stream);
        request.string("security_token", token())
    };
    let (status, description, body) =
        management_request(&mut peer, partition().string("partition", "3"));
    assert_eq!(status, Value::Int(200), "{description}");
    assert_types(
        &body,
        &[
            ("name", "string"),
            ("type", "string"),
            ("partition", "string"),
            ("begin_sequence_number", "long"),
            ("last_enqueued_sequence_number", "long"),
            ("last_enqueued_offset", "string"),
            ("last_enqueued_time_utc", "timestamp"),
            ("is_partition_empty", "boolean"),
            // Rust, `common/management.rs`: get_eventhub_partition_properties.
            ("last_enqueued_sequence_number_epoch", "int"),
            ("begin_sequence_number_epoch", "int"),
        ],
    );

    let (status, description, _) =
        management_request(&mut peer, partition().string("partition", "99"));
    assert_eq!(status, Value::Int(404));
    assert!(
        description.contains("partitions are 0 to 3"),
        "{description}"
    );
    let old = read("com.microsoft:eventhub", "iothub-ehub-old-1-2");
    let (status, description, _) =
        management_request(&mut peer, old.string("security_token", token()));
    assert_eq!(status, Value::Int(404));
    assert!(
        description.contains(&format!("EntityPath={stream}")),
        "{description}"
    );
}

/// The Rust client accepts only 202, `fe2o3-amqp-cbs/src/put_token.rs`; Node.js' device SDK only 200, `amqp_cbs.ts`.
#[tokio::test]
async fn a_token_is_accepted_with_the_status_that_the_client_requires() {
    let host = connection_field("Endpoint=sb://").trim_end_matches('/');
    let stream = event_stream();
    let reader = format!("amqps://{host}/{stream}/ConsumerGroups/$Default/Partitions/0");
    let mut peer = RawAmqp::open(node(1));
    for (name, status) in [(reader.as_str(), 202), (host, 200)] {
        let request = Message {
            properties: Some(Properties {
                message_id: Some(MessageId::Ulong(0)),
                reply_to: Some("rust_amqp_cbs".to_owned()),
                ..Properties::default()
            }),
            application_properties: Some(
                Map::new()
                    .string("operation", "put-token")
                    .string("type", "servicebus.windows.net:sastoken")
                    .string("name", name)
                    .string("expiration", Value::Null),
            ),
            body: Body::value(&Value::from(token())),
            ..Message::default()
        };
        let actual = peer.ask_cbs(&request.to_bytes()).unwrap();
        assert_eq!(actual, status, "{name}");
    }
}
