//! Rights over AMQP: every kind of link in both directions with every kind of caller, against a written table.

use std::collections::BTreeSet;

use roost_amqp::codec::message::{Message, MessageId, Properties};
use roost_amqp::codec::performative::Performative;
use roost_amqp::codec::{Encode as _, Map, Role, Value};
use roost_harness::amqp::{Peer, frames};

use super::callers::{Caller, fill, identities, policies, unauthenticated};
use crate::fixture::{FEEDBACK, RawAmqp, event_stream, node};
use crate::house::tree;

/// The kind of a link, its address, the [`Caller`]s that may send to it, and those that may receive from it.
///
/// `*` is anyone: each request on such a link is authorized by itself. Unlike over MQTT and HTTPS, a token that names
/// only a device and is signed with its key grants no access to its modules.
const LINKS: &str = "
cbs                | $cbs                                             | *         | *
management         | $management                                      | *         | *
management         | {stream}/$management                             | *         | *
telemetry          | /devices/{id}/messages/events                    | O P d e   |
telemetry          | /devices/{id}/modules/{mid}/messages/events      | O P m     | O P m
devicebound        | /devices/{id}/messages/devicebound               |           | O P d e
devicebound        | /devices/{id}/modules/{mid}/messages/devicebound |           | O P m
methods            | /devices/{id}/methods/devicebound                | O P d e   | O P d e
methods            | /devices/{id}/modules/{mid}/methods/devicebound  | O P m     | O P m
streams            | /devices/{id}/streams                            | O P d e   | O P d e
streams            | /devices/{id}/modules/{mid}/streams              | O P m     | O P m
twin               | /devices/{id}/twin                               | O P d e   | O P d e
twin               | /devices/{id}/modules/{mid}/twin                 | O P m     | O P m
commands           | /messages/devicebound                            | O S       |
feedback           | /messages/servicebound/feedback                  |           | O S
file-notifications | /messages/servicebound/filenotifications         |           | O S
file-notifications | /messages/servicebound/fileuploadnotifications   |           | O S
events             | {stream}/ConsumerGroups/$Default/Partitions/0    |           | O S
events             | {stream}                                         |           |
redirect           | /messages/events                                 | O S       | O S
redirect           | /messages/events/$management                     | O S       | O S
";

/// Not a kind of link: authorized callers are sent to the event stream's own name.
const REDIRECT: &str = "redirect";
const UNAUTHORIZED: &str = "amqp:unauthorized-access";

fn rows() -> impl Iterator<Item = [&'static str; 4]> {
    let cells = |row: &'static str| Vec::from_iter(row.split('|').map(str::trim));
    LINKS
        .trim()
        .lines()
        .map(move |row| cells(row).try_into().unwrap())
}

async fn callers(lamp: &'static str, edge: &'static str) -> Vec<Caller> {
    let mut callers = identities(lamp, edge).await;
    callers.extend(policies(lamp).await);
    callers.extend(unauthenticated(lamp));
    callers
}

/// A connection on which the caller has put its token, if it has one.
fn connect(caller: &Caller) -> Peer {
    let mut peer = RawAmqp::open(node(0));
    if let Some(token) = &caller.token {
        let status = if caller.name == "a wrong key" {
            401
        } else {
            200
        };
        assert_eq!(peer.put_token(token).unwrap(), status, "{}", caller.name);
    }
    peer
}

#[test]
fn every_documented_kind_of_link_has_a_row_in_the_rights_table() {
    let page = std::fs::read_to_string(tree::root().join("docs/reference/metrics.md")).unwrap();
    let (_, labels) = page
        .lines()
        .find_map(|line| line.split_once("attached links:"))
        .unwrap();
    let kinds = labels.split('`').skip(1).step_by(2).chain([REDIRECT]);
    assert_eq!(
        BTreeSet::from_iter(rows().map(|[kind, ..]| kind)),
        BTreeSet::from_iter(kinds)
    );
}

#[tokio::test]
async fn every_caller_has_the_links_listed_in_the_table_and_no_others() {
    // One of the links reads the feedback queue, which all tests share.
    let _guard = FEEDBACK.lock().await;
    let mut wrong = Vec::new();
    for caller in callers("links-lamp", "links-edge").await {
        for [kind, address, senders, receivers] in rows() {
            let address = fill(&address.replace("{stream}", &event_stream()), caller.device);
            for (role, names) in [(Role::Sender, senders), (Role::Receiver, receivers)] {
                let is_allowed = names == "*" || names.split(' ').any(|name| name == caller.name);
                let response = connect(&caller).attach(&frames::attach(10, role, &address));
                let refusal = response.unwrap().err().map(|detach| detach.condition);
                let is_right = match refusal.as_deref() {
                    None => is_allowed && kind != REDIRECT,
                    Some("amqp:link:redirect") => is_allowed && kind == REDIRECT,
                    Some(UNAUTHORIZED) => !is_allowed,
                    Some(_) => names.is_empty(),
                };
                if !is_right {
                    wrong.push(format!("{}: {role:?} {address}: {refusal:?}", caller.name));
                }
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// Queries `$management` for the event stream and returns the response status.
fn management_status(peer: &mut Peer) -> Value {
    let requests = 10;
    let responses = 11;
    for (handle, role) in [(requests, Role::Sender), (responses, Role::Receiver)] {
        peer.attached(&frames::attach(handle, role, "$management"))
            .unwrap();
    }
    peer.say(&frames::credit(responses, 0, 1)).unwrap();
    let query = Map::new()
        .string("operation", "READ")
        .string("type", "com.microsoft:eventhub")
        .string("name", event_stream());
    let request = Message {
        properties: Some(Properties {
            message_id: Some(MessageId::String("1".to_owned())),
            ..Properties::default()
        }),
        application_properties: Some(query),
        ..Message::default()
    };
    peer.queue_message(requests, 0, &request.to_bytes());
    peer.wire.flush().unwrap();
    let frame = peer.await_said("a response", |frame| {
        matches!(frame.performative, Performative::Transfer(_))
    });
    let response = Message::decode(&frame.unwrap().payload).unwrap();
    let properties = response.application_properties.unwrap();
    properties.get("status-code").unwrap().clone()
}

#[tokio::test]
async fn management_answers_only_policies_with_service_connect() {
    for caller in callers("management-lamp", "management-edge").await {
        let expected = match caller.name {
            "O" | "S" => 200,
            _ => 401,
        };
        let status = management_status(&mut connect(&caller));
        assert_eq!(status, Value::Int(expected), "{}", caller.name);
    }
}
