//! A connection is bound to the hub that its credential names, and closes when that hub is deleted.

use std::sync::Arc;

use reqwest::{Method, RequestBuilder};
use roost_amqp::codec::Role;
use roost_amqp::codec::performative::Open;
use roost_amqp::codec::sasl::{SaslCode, SaslInit, SaslOutcome};
use roost_harness::amqp::{Peer, Wire, frames};
use roost_harness::{from_now, until};
use roost_model::{ConnectionString, ConnectionSubject, ErrorCode, sign};
use rustls::ClientConfig;
use serde_json::{Value, json};

use super::tools::self_signed;
use crate::fixture::{
    Connect, NOT_AUTHORIZED, TELEMETRY, TestCertificate, TestCluster, WAIT_TIMEOUT, refused,
    send_telemetry,
};

const B: &str = "b.test";
const C: &str = "c.test";
const LAMP: &str = "/devices/lamp/messages/events";

/// One node with the hubs B and C beside its first one, and the connection strings of operator and owners.
struct Tenants {
    node: TestCluster,
    operator: ConnectionString,
    b: ConnectionString,
    c: ConnectionString,
}

#[tokio::test]
async fn a_connection_belongs_to_one_hub_and_ends_with_it() {
    let node = TestCluster::start("hub-selection", 1, &[]).await;
    let key = node.call(Method::POST, "/admin/cluster/key", None).await;
    let operator = key["connectionString"].as_str().unwrap().parse().unwrap();
    let b = create_hub(&node, &operator, B).await;
    let c = create_hub(&node, &operator, C).await;
    let tenants = Tenants {
        node,
        operator,
        b,
        c,
    };

    println!("a token is valid only for its own hub");
    tenants.assert_tokens_stay_in_their_hub().await;
    println!("a raw key finds its hub");
    tenants.assert_key_selects_hub();
    println!("a certificate counts in the hub that the client names");
    tenants.assert_certificate_follows_name().await;
    println!("a token works through any address of the nodes");
    tenants.assert_node_addresses_serve_every_hub().await;
    println!("an owner cannot take the nodes' address for a name");
    let rename = request(&tenants.node, &tenants.b, Method::PATCH, "/admin/hub");
    let rename = rename.json(&json!({ "name": "127.0.11.141" }));
    refused("rename", rename, ErrorCode::GenericConflict).await;
    println!("connections and streams end with their hub");
    tenants.assert_deletion_ends_connections().await;
}

impl Tenants {
    fn dial(&self, tls: Arc<ClientConfig>) -> Wire {
        Wire::connect(self.node.node(1).amqp_address(), tls, WAIT_TIMEOUT.limit).unwrap()
    }

    fn amqp(&self, hostname: &str) -> Peer {
        open(self.dial(self.node.trust().config()), hostname)
    }

    async fn assert_tokens_stay_in_their_hub(&self) {
        let (status, text) = self.amqp(C).put_token_told(&token(&self.b)).unwrap();
        assert!(status == 401 && text.contains("another hub"), "{text}");

        let mut peer = self.amqp("localhost");
        assert_eq!(peer.put_token(&token(&self.b)).unwrap(), 200);
        assert_eq!(peer.put_token(&token(&self.c)).unwrap(), 401);
        let commands = |handle, hub| {
            frames::attach(
                handle,
                Role::Sender,
                &format!("amqps://{hub}/messages/devicebound"),
            )
        };
        peer.attached(&commands(10, B)).unwrap();
        let refusal = peer.attach(&commands(11, C)).unwrap().unwrap_err();
        assert!(refusal.description.contains("another hub"), "{refusal:?}");

        let device = self.node.device("first").await;
        let connect = Connect {
            username: Some(format!("{B}/first")),
            ..device.connect_packet()
        };
        assert_eq!(self.node.connack_to(1, &connect).1, Some(NOT_AUTHORIZED));
        self.await_log_line(&["connection refused", "the token is for another hub", B])
            .await;
    }

    fn assert_key_selects_hub(&self) {
        let authenticated = || {
            let mut wire = self.dial(self.node.trust().config());
            wire.queue(b"AMQP\x03\x01\0\0");
            wire.queue_sasl(&SaslInit {
                mechanism: "PLAIN".into(),
                initial_response: Some(format!("\0iothubowner\0{}", self.c.key.to_base64()).into()),
                hostname: None,
            });
            wire.flush().unwrap();
            // Skip the protocol header and the mechanisms.
            let outcome = std::iter::from_fn(|| wire.receive().unwrap())
                .nth(2)
                .unwrap();
            assert_eq!(outcome.sasl::<SaslOutcome>().unwrap().code, SaslCode::Ok);
            wire
        };
        let reader = |handle, stream| {
            frames::attach(
                handle,
                Role::Receiver,
                &format!("{stream}/ConsumerGroups/$Default/Partitions/0"),
            )
        };
        let mut peer = open(authenticated(), "localhost");
        peer.attached(&reader(10, "c")).unwrap();
        assert!(peer.attach(&reader(11, "b")).unwrap().is_err());
        assert!(Peer::open_on(authenticated(), &open_frame(B)).is_err());
    }

    async fn assert_certificate_follows_name(&self) {
        let certificate = TestCertificate::self_signed("lamp");
        let [_, sha256] = certificate.thumbprints();
        let create = request(&self.node, &self.b, Method::PUT, "/devices/lamp");
        let create = create.json(&json!({ "authentication": self_signed(&sha256, None) }));
        assert_eq!(create.send().await.unwrap().status(), 200);
        self.await_log_line(&["create device", "lamp", B]).await;

        let mut tls = ClientConfig::clone(&self.node.trust().config());
        tls.client_auth_cert_resolver = Arc::clone(
            &certificate
                .tls(rustls::ALL_VERSIONS)
                .client_auth_cert_resolver,
        );
        tls.resumption = rustls::client::Resumption::disabled();
        let tls = Arc::new(tls);
        let absolute = format!("amqps://{B}{LAMP}");
        for (hostname, address, is_of_b) in [
            (B, LAMP, true),
            ("localhost", &absolute, true),
            ("localhost", LAMP, false),
            (C, LAMP, false),
        ] {
            let mut peer = open(self.dial(Arc::clone(&tls)), hostname);
            let attached = peer
                .attach(&frames::attach(TELEMETRY, Role::Sender, address))
                .unwrap();
            assert_eq!(
                attached.is_ok(),
                is_of_b,
                "{hostname} {address}: {attached:?}"
            );
            if is_of_b {
                send_telemetry(&mut peer, b"on");
            }
        }
        let series = format!("roost_edge_events_total{{protocol=\"amqp\",hub=\"{B}\"}}");
        assert_eq!(self.node.metric(&series).await as u64, 2);
    }

    async fn assert_node_addresses_serve_every_hub(&self) {
        let first = self
            .node
            .call(
                Method::PATCH,
                "/admin/hub",
                Some(&json!({ "name": "first.test" })),
            )
            .await;
        assert_eq!(first["name"], "first.test");
        for host in ["first.test", "127.0.11.141"] {
            assert_eq!(
                self.amqp(host).put_token(&token(&self.b)).unwrap(),
                200,
                "{host}"
            );
            let send = request(&self.node, &self.b, Method::POST, LAMP).header("Host", host);
            assert_eq!(
                send.body("on").send().await.unwrap().status(),
                204,
                "{host}"
            );
        }
    }

    async fn assert_deletion_ends_connections(&self) {
        let [mut of_b, mut of_c] = [&self.b, &self.c].map(|owner| {
            let mut peer = self.amqp("localhost");
            assert_eq!(peer.put_token(&token(owner)).unwrap(), 200);
            peer
        });
        let stream = request(
            &self.node,
            &self.b,
            Method::GET,
            "/messages/events/partitions/0",
        );
        let stream = stream
            .header("Accept", "text/event-stream")
            .send()
            .await
            .unwrap();
        assert_eq!(stream.status(), 200);

        let delete = request(
            &self.node,
            &self.operator,
            Method::DELETE,
            &format!("/admin/hubs/{B}"),
        );
        assert_eq!(delete.send().await.unwrap().status(), 204);
        let end = of_b.farewell().unwrap();
        assert!(
            end.what == "close" && end.description.contains("deleted"),
            "{end:?}"
        );
        let text = stream.text().await.unwrap();
        assert!(text.contains("IotHubNotFound"), "{text}");
        assert_eq!(of_c.put_token(&token(&self.c)).unwrap(), 200);

        let list = || request(&self.node, &self.b, Method::GET, "/devices");
        refused("deleted", list(), ErrorCode::IotHubNotFound).await;
        create_hub(&self.node, &self.operator, B).await;
        refused("created again", list(), ErrorCode::IotHubUnauthorized).await;
    }

    async fn await_log_line(&self, parts: &[&str]) {
        let logged = until("a line in the log", WAIT_TIMEOUT, async || {
            let has_all = |line: &str| parts.iter().all(|part| line.contains(part));
            let found = self.node.log(1).lines().any(has_all);
            found.then_some(()).ok_or(format!("none has {parts:?}"))
        });
        logged.await.unwrap();
    }
}

fn token(key: &ConnectionString) -> String {
    let ConnectionSubject::Policy(policy) = &key.subject else {
        panic!("a policy's connection string");
    };
    sign(
        key.host.as_str(),
        &key.key,
        from_now(WAIT_TIMEOUT.limit * 30),
        Some(policy),
    )
}

fn request(
    node: &TestCluster,
    key: &ConnectionString,
    method: Method,
    path: &str,
) -> RequestBuilder {
    node.owner()
        .request(method, path)
        .header("Authorization", token(key))
}

/// Creates a hub and returns its owner's connection string.
async fn create_hub(
    node: &TestCluster,
    operator: &ConnectionString,
    name: &str,
) -> ConnectionString {
    let create = request(node, operator, Method::POST, "/admin/hubs");
    let response = create
        .json(&json!({ "name": name, "partitions": 1 }))
        .send()
        .await
        .unwrap();
    assert_eq!(response.status(), 201);
    let created: Value = response.json().await.unwrap();
    created["connectionStrings"]["iothubowner"]
        .as_str()
        .unwrap()
        .parse()
        .unwrap()
}

fn open_frame(hostname: &str) -> Open {
    Open {
        hostname: Some(hostname.to_owned()),
        ..frames::open()
    }
}

fn open(wire: Wire, hostname: &str) -> Peer {
    Peer::open_on(wire, &open_frame(hostname)).unwrap()
}
