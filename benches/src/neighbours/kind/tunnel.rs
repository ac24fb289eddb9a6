//! A device stream that carries bytes as fast as the node relays them.

use anyhow::{Context as _, ensure};
use futures::future::BoxFuture;
use reqwest::{Method, Upgraded};
use roost_mqtt::client::{Client, QoS};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::time::timeout;

use crate::neighbours::node::{Node, TIMEOUT};
use crate::neighbours::request::{Request, Size};

const FRAMES: usize = 2048;
const FRAME_BYTES: usize = 32 << 10;
/// The header of a binary WebSocket frame of [`FRAME_BYTES`]. A mask of zeros leaves the payload unchanged.
const HEADER: [u8; 8] = [0x82, 0xfe, 0x80, 0, 0, 0, 0, 0];
/// The header length of a frame relayed by the node, which has no mask.
const RELAYED_HEADER_BYTES: usize = 4;

#[derive(Debug)]
pub(super) struct Tunnel {
    service: Upgraded,
    device: Upgraded,
    frames: usize,
    _session: Client,
}

pub(super) async fn open(node: &Node, size: Size) -> anyhow::Result<Tunnel> {
    let session = node.client(&node.device("longest-tunnel").await?).await?;
    session
        .subscribe(&[("$iothub/streams/POST/#", QoS::AtMostOnce)])
        .await?;
    let service = async {
        let request = node
            .owner
            .authorized(Method::POST, "/twins/longest-tunnel/streams/load");
        let response = request.send().await?.error_for_status()?;
        let header = |name: &'static str| {
            response
                .headers()
                .get(name)
                .and_then(|value| value.to_str().ok())
                .context(name)
        };
        connect(
            node,
            header("iothub-streaming-url")?,
            header("iothub-streaming-auth-token")?,
        )
        .await
    };
    let device = async {
        let offer = session
            .next_message()
            .await
            .context("the connection has ended")?;
        let field = |name: &'static str| {
            offer
                .topic
                .split(['?', '&'])
                .find_map(|part| part.strip_prefix(name))
                .context(name)
        };
        let accepted = format!("$iothub/streams/res/200/?$rid={}", field("$rid=")?);
        drop(session.publish(&accepted, b"", QoS::AtMostOnce).await?);
        connect(node, &field("$url=")?.replace("%2F", "/"), field("$auth=")?).await
    };
    let (service, device) = tokio::try_join!(service, device)?;
    Ok(Tunnel {
        service,
        device,
        frames: size.of(FRAMES),
        _session: session,
    })
}

async fn connect(node: &Node, url: &str, token: &str) -> anyhow::Result<Upgraded> {
    let (_, path) = url
        .split_once("/bridges/")
        .context("not the URL of a stream")?;
    let request = node
        .owner
        .request(Method::GET, &format!("/bridges/{path}"))
        .bearer_auth(token)
        .header("connection", "Upgrade")
        .header("upgrade", "websocket")
        .header("sec-websocket-version", "13")
        .header("sec-websocket-key", "AAAAAAAAAAAAAAAAAAAAAA==");
    let response = request.send().await?;
    ensure!(
        response.status() == 101,
        "the WebSocket was refused: {}",
        response.status()
    );
    Ok(response.upgrade().await?)
}

impl Request for Tunnel {
    fn execute(&mut self) -> BoxFuture<'_, anyhow::Result<()>> {
        let frames = self.frames;
        let Self {
            service, device, ..
        } = self;
        let send = async move {
            let mut frame = HEADER.to_vec();
            frame.resize(HEADER.len() + FRAME_BYTES, b'a');
            for _ in 0..frames {
                service.write_all(&frame).await?;
            }
            service.flush().await
        };
        let receive = async move {
            let mut frame = vec![0_u8; RELAYED_HEADER_BYTES + FRAME_BYTES];
            for _ in 0..frames {
                device.read_exact(&mut frame).await?;
            }
            Ok::<_, std::io::Error>(())
        };
        Box::pin(async move {
            timeout(TIMEOUT, futures::future::try_join(send, receive)).await??;
            Ok(())
        })
    }
}
