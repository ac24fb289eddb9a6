//! The MQTT topics for stream requests and responses.

use percent_encoding::percent_decode_str;
use roost_model::device_stream::MULTIPLEX_PARAMETER;

pub(super) const REQUESTS: &str = "$iothub/streams/POST/#";

pub(super) struct StreamRequest {
    pub(super) id: String,
    pub(super) name: String,
    /// The path of the WebSocket. The URL's host is not used: the agent may reach the hub at another address.
    pub(super) path: String,
    pub(super) token: String,
    pub(super) multiplex: Option<u8>,
}

impl StreamRequest {
    pub(super) fn parse(topic: &str) -> Option<StreamRequest> {
        let (name, query) = topic
            .strip_prefix("$iothub/streams/POST/")?
            .split_once("/?")?;
        let value = |key: &str| {
            let mut pairs = query.split('&').filter_map(|pair| pair.split_once('='));
            pairs.find(|(name, _)| *name == key).map(|(_, value)| value)
        };
        let decode = |text| percent_decode_str(text).decode_utf8_lossy();
        let url = decode(value("$url")?);
        let (_, path) = url.strip_prefix("wss://")?.split_once('/')?;
        Some(StreamRequest {
            id: value("$rid")?.to_owned(),
            name: decode(name).into_owned(),
            path: format!("/{path}"),
            token: value("$auth")?.to_owned(),
            multiplex: value(MULTIPLEX_PARAMETER).and_then(|version| version.parse().ok()),
        })
    }

    pub(super) fn response_topic(&self, is_accepted: bool, multiplex: Option<u8>) -> String {
        let status = if is_accepted { 200 } else { 400 };
        let topic = format!("$iothub/streams/res/{status}/?$rid={}", self.id);
        match multiplex {
            Some(version) => format!("{topic}&{MULTIPLEX_PARAMETER}={version}"),
            None => topic,
        }
    }
}
