//! Both ends of a stream as in Azure's samples: an HTTPS request, an MQTT client, and two WebSockets.

use futures::{SinkExt as _, StreamExt as _};
use reqwest::{Method, RequestBuilder, Response, Upgraded};
use roost_harness::ServiceClient;
use roost_mqtt::client::{Client, ConnectOptions, QoS};
use roost_tunnel::HandshakeError;
use tokio::time::timeout;
use tokio_tungstenite::WebSocketStream;
use tokio_tungstenite::tungstenite::Message;
use tokio_tungstenite::tungstenite::protocol::Role;

use crate::fixture::WAIT_TIMEOUT;

pub(crate) type Socket = WebSocketStream<Upgraded>;

/// The URL and token of one end's WebSocket.
#[derive(Debug, Clone)]
pub(crate) struct Ticket {
    pub(crate) url: String,
    pub(crate) token: String,
}

/// A device or module that has subscribed to streams.
pub(crate) struct StreamDevice {
    pub(crate) client: Client,
    /// Its twin's path.
    twin: String,
}

/// A request as the device gets it.
pub(crate) struct Offer {
    pub(crate) name: String,
    pub(crate) ticket: Ticket,
    rid: String,
}

impl Ticket {
    pub(crate) fn of(response: &Response) -> Ticket {
        let header = |name| response.headers()[name].to_str().unwrap().to_owned();
        assert_eq!(response.status(), 200, "{response:?}");
        assert_eq!(header("iothub-streaming-is-accepted"), "True");
        Ticket {
            url: header("iothub-streaming-url"),
            token: header("iothub-streaming-auth-token"),
        }
    }

    /// The stream's id.
    pub(crate) fn id(&self) -> &str {
        self.url.rsplit('/').nth(1).unwrap()
    }

    /// Opens the WebSocket at the node of `at`.
    pub(crate) async fn open(&self, at: &ServiceClient) -> Result<Socket, HandshakeError> {
        let path = &self.url[self.url.find("/bridges/").unwrap()..];
        let request = at.request(Method::GET, path).bearer_auth(&self.token);
        let connection = roost_tunnel::upgrade(request).await?;
        Ok(WebSocketStream::from_raw_socket(connection, Role::Client, None).await)
    }

    pub(crate) async fn assert_refused(&self, at: &ServiceClient, cause: &str) {
        let refusal = self.open(at).await.map(drop).unwrap_err().to_string();
        assert!(
            refusal.contains("401") && refusal.contains(cause),
            "{refusal}"
        );
    }
}

impl StreamDevice {
    pub(crate) async fn connect(options: ConnectOptions) -> StreamDevice {
        let twin = format!("/twins/{}", options.client_id.replace('/', "/modules/"));
        let client = Client::connect(options).await.unwrap();
        let filters = ["$iothub/streams/POST/#", "$iothub/streams/res/#"];
        let filters = filters.map(|filter| (filter, QoS::AtMostOnce));
        client.subscribe(&filters).await.unwrap();
        StreamDevice { client, twin }
    }

    /// A service's request for a stream to this device.
    pub(crate) fn request(&self, service: &ServiceClient) -> RequestBuilder {
        service.authorized(Method::POST, &format!("{}/streams/test", self.twin))
    }

    pub(crate) async fn next_offer(&self) -> Offer {
        let message = timeout(WAIT_TIMEOUT.limit, self.client.next_message()).await;
        let topic = message.unwrap().unwrap().topic;
        // The SDK for C splits at these characters, and takes the values by position.
        let parts: Vec<_> = topic.split(['/', '&', '=']).collect();
        let [
            "$iothub",
            "streams",
            "POST",
            name,
            "?$rid",
            rid,
            "$url",
            url,
            "$auth",
            token,
            ..,
        ] = parts[..]
        else {
            panic!("{topic}");
        };
        Offer {
            name: name.to_owned(),
            rid: rid.to_owned(),
            ticket: Ticket {
                url: url.replace("%3A", ":").replace("%2F", "/"),
                token: token.to_owned(),
            },
        }
    }

    pub(crate) async fn respond(&self, offer: &Offer, status: u16) {
        let topic = format!("$iothub/streams/res/{status}/?$rid={}", offer.rid);
        self.client
            .publish(&topic, b"", QoS::AtMostOnce)
            .await
            .unwrap();
    }

    /// The tickets of the service and the device for a new stream.
    pub(crate) async fn tickets(&self, service: &ServiceClient) -> (Ticket, Ticket) {
        let accept = async {
            let offer = self.next_offer().await;
            self.respond(&offer, 200).await;
            offer.ticket
        };
        let request = async { Ticket::of(&self.request(service).send().await.unwrap()) };
        tokio::join!(request, accept)
    }

    /// The sockets of the service and the device, at the nodes of these clients. The first one also takes the request.
    pub(crate) async fn stream(&self, service: &ServiceClient, at: &ServiceClient) -> [Socket; 2] {
        let (near, far) = self.tickets(service).await;
        let mut ends = [
            near.open(service).await.unwrap(),
            far.open(at).await.unwrap(),
        ];
        assert_relays(&mut ends).await;
        ends
    }
}

/// Returns the next message, skipping pings.
pub(crate) async fn receive(socket: &mut Socket) -> Message {
    loop {
        match timeout(WAIT_TIMEOUT.limit, socket.next())
            .await
            .unwrap()
            .unwrap()
            .unwrap()
        {
            Message::Ping(_) => {}
            message => return message,
        }
    }
}

/// Asserts that a message passes in each direction.
pub(crate) async fn assert_relays([service, device]: &mut [Socket; 2]) {
    service.send(Message::binary("there")).await.unwrap();
    assert_eq!(receive(device).await, Message::binary("there"));
    device.send(Message::binary("back")).await.unwrap();
    assert_eq!(receive(service).await, Message::binary("back"));
}

/// The next message is a close frame with this code, and a reason that contains `cause`.
pub(crate) async fn assert_closed(socket: &mut Socket, code: u16, cause: &str) {
    match receive(socket).await {
        Message::Close(Some(frame))
            if u16::from(frame.code) == code && frame.reason.contains(cause) => {}
        other => panic!("expected {code} {cause:?}, not {other:?}"),
    }
}

/// Asserts that the hub closed the stream for a policy violation and forwards nothing more.
pub(crate) async fn assert_revoked(mut ends: [Socket; 2], cause: &str) {
    for end in &mut ends {
        end.send(Message::binary("too late")).await.unwrap();
    }
    for end in &mut ends {
        assert_closed(end, 1008, cause).await;
    }
}
