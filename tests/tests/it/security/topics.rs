//! Rights over MQTT: connect, publish and subscribe for each kind of caller, checked against tables.

use std::collections::BTreeMap;

use roost_mqtt::azure;

use super::callers::{Caller, fill, identities, policies, rows, unauthenticated};
use crate::fixture::{
    ACCEPTED, Connect, NOT_AUTHORIZED, Packet, Publish, RawMqtt, file, mqtt_connect, node,
};

/// Client ids, and whose credentials connect as them; see [`Caller`] for the names. All others get CONNACK 5.
const CLIENTS: &str = "
connect  {id}        O P d e
connect  {id}/{mid}  O P d e m
";

/// Topics, and which clients may publish to them. All others lose their connection.
///
/// `*` is every device and module: the topic stands for its own twin, methods and streams.
const PUBLISHED: &str = "
publish  devices/{id}/messages/events                            d e
publish  devices/{id}/messages/events/                           d e
publish  devices/{id}/messages/events/%24.ct=text%2Fplain&a=b    d e
publish  devices/{id}/modules/{mid}/messages/events/             m
publish  devices/{id}/modules/{mid}/messages/events/%24.on=out   m
publish  devices/{id}/modules/{mid}/outputs/out/
publish  devices/{id}/modules/{mid}/inputs/in/
publish  devices/{id}/modules/{mid}/messages/devicebound/
publish  devices/{id}/messages/devicebound/
publish  devices/{id}/twin/
publish  devices/{id}
publish  $iothub/twin/GET/?$rid=1                                *
publish  $iothub/twin/PATCH/properties/reported/?$rid=1          *
publish  $iothub/twin/PATCH/properties/desired/?$rid=1
publish  $iothub/twin/PATCH/tags/?$rid=1
publish  $iothub/twin/res/200/?$rid=1
publish  $iothub/methods/res/200/?$rid=1                         *
publish  $iothub/methods/POST/reboot/?$rid=1
publish  $iothub/streams/res/200/?$rid=1                         *
publish  $iothub/streams/POST/name/?$rid=1
publish  $iothub/unknown
publish  $SYS/broker
publish  telemetry
";

/// Filters and the clients that may subscribe to them. All others get 0x80 in SUBACK.
///
/// A wildcard filter is granted if it can match one of the client's topics, and delivers only that client's messages.
const SUBSCRIBED: &str = "
subscribe  devices/{id}/messages/devicebound/#                d e
subscribe  devices/{id}/messages/#                            d e
subscribe  devices/{id}/messages/events/#
subscribe  devices/{id}/modules/{mid}/messages/devicebound/#  m
subscribe  devices/{id}/modules/{mid}/inputs/#                m
subscribe  devices/{id}/modules/{mid}/outputs/#
subscribe  devices/{id}/modules/{mid}/messages/events/#
subscribe  devices/{id}/modules/{mid}/#                       m
subscribe  devices/{id}/#                                     d e m n
subscribe  devices/+/messages/devicebound/#                   d e x
subscribe  devices/#                                          *
subscribe  #                                                  *
subscribe  $iothub/#                                          *
subscribe  $iothub/twin/res/#                                 *
subscribe  $iothub/twin/PATCH/properties/desired/#            *
subscribe  $iothub/twin/PATCH/properties/reported/#
subscribe  $iothub/twin/GET/#
subscribe  $iothub/methods/POST/#                             *
subscribe  $iothub/methods/res/#
subscribe  $iothub/streams/POST/#                             *
subscribe  $SYS/#
subscribe  telemetry
";

/// CONNECT with this client id and the caller's credential.
fn connect(client: &str, caller: &Caller) -> Connect {
    let identity = client.parse().unwrap();
    Connect {
        protocol_level: 4,
        client_id: client.to_owned(),
        username: Some(azure::username(&file().hostname, &identity)),
        password: caller.token.clone(),
        keep_alive: 60,
        will: None,
    }
}

#[tokio::test]
async fn every_credential_connects_only_with_the_client_ids_in_the_table() {
    let lamp = "clients-lamp";
    let mut callers = identities(lamp, "clients-edge").await;
    callers.extend(policies(lamp).await);
    callers.extend(unauthenticated(lamp));
    let mut wrong = Vec::new();
    for (index, caller) in callers.iter().enumerate() {
        for ((_, template), allowed) in &rows(CLIENTS) {
            let client = fill(template, caller.device);
            let (_, code) = mqtt_connect(node(index % 3), &connect(&client, caller));
            let expected = if allowed.contains(caller.name) {
                ACCEPTED
            } else {
                NOT_AUTHORIZED
            };
            if code != Some(expected) {
                wrong.push(format!("{} as {client}: {code:?}", caller.name));
            }
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}

/// A connection of the caller as itself.
fn attach(index: usize, caller: &Caller) -> RawMqtt {
    let client = caller.identity.as_ref().unwrap().to_string();
    let (connection, code) = mqtt_connect(node(index % 3), &connect(&client, caller));
    assert_eq!(code, Some(ACCEPTED), "{client}");
    connection
}

/// Whether the hub acknowledges a message, and does not close the connection.
fn publishes(connection: &mut RawMqtt, topic: &str) -> bool {
    connection.send(&Publish::new(topic, "{}").bytes());
    match connection.receive() {
        Ok(Some(Packet { first: 0x40, .. })) => true,
        Ok(None) => false,
        other => panic!("{topic}: {other:?}"),
    }
}

#[tokio::test]
async fn every_client_has_the_topics_listed_in_the_table_and_no_others() {
    let mut wrong = Vec::new();
    let callers = identities("topics-lamp", "topics-edge").await;
    for (index, caller) in callers.iter().enumerate() {
        let mut compare = |topic: &str, allowed: bool, actual: bool| {
            if allowed != actual {
                wrong.push(format!("{}: {topic}: {actual}", caller.name));
            }
        };
        let topics = |table| -> BTreeMap<String, bool> {
            let rows = rows(table).into_iter();
            let rows = rows.map(|((_, template), allowed)| {
                let allowed = allowed.contains("*") || allowed.contains(caller.name);
                (fill(&template, caller.device), allowed)
            });
            rows.collect()
        };
        let mut connection = attach(index, caller);
        for (topic, allowed) in topics(PUBLISHED) {
            let is_accepted = publishes(&mut connection, &topic);
            compare(&topic, allowed, is_accepted);
            if !is_accepted {
                connection = attach(index, caller);
            }
        }
        let filters = topics(SUBSCRIBED);
        let requested: Vec<_> = filters.keys().map(|filter| (filter.as_str(), 1)).collect();
        let granted = connection.subscribed(&requested);
        assert_eq!(granted.len(), filters.len());
        for ((filter, allowed), code) in filters.iter().zip(granted) {
            compare(filter, *allowed, code != 0x80);
        }
    }
    assert!(wrong.is_empty(), "{}", wrong.join("\n"));
}
