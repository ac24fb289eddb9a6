//! Certificate renewal: `$iothub/credentials/POST/issueCertificate` from the device, `$iothub/credentials/res` to it.
//!
//! Responses need no subscription, because the SDK for Java does not subscribe again after it has reconnected.

use ntex::util::Bytes;
use roost_provisioning::renewal::{self, Response};

use super::send;
use crate::connection::RequestKind;
use crate::ending::Ending;
use crate::iothub::filter::Level::{self, Exact};
use crate::iothub::{Event, IotHub, Link, filter};
use crate::topic::request_id;

/// The ids of the requests that have no response yet. The connection's window bounds them.
#[derive(Default)]
pub(super) struct PendingRenewals(Vec<String>);

/// The hub's answer to a request.
pub(crate) struct Answered {
    rid: String,
    responses: Vec<Response>,
}

/// Returns whether a filter matches `$iothub/credentials/res/{status}/?$rid={rid}`.
pub(crate) fn is_response_filter(text: &str) -> bool {
    let levels = [
        Exact("$iothub"),
        Exact("credentials"),
        Exact("res"),
        Level::Value,
        Level::Value,
    ];
    filter::matches(text, levels.into_iter())
}

/// Returns the id in a request's topic.
pub(super) fn parse_topic(topic: &str) -> Option<&str> {
    request_id(topic.strip_prefix("$iothub/credentials/POST/issueCertificate/")?)
}

pub(super) fn on_request(
    client: &mut IotHub,
    link: &mut Link,
    rid: &str,
    body: &[u8],
) -> Result<(), Ending> {
    let session = &client.session;
    let hub = link.worker.edge.for_session(session);
    let responses = renewal::serve(
        hub,
        session.identity().clone(),
        session.epoch(),
        link.peer.to_string(),
        body,
    );
    let size = rid.len() + body.len();
    let rid = rid.to_owned();
    client.features.renewals.0.push(rid.clone());
    link.start(client, None, size, RequestKind::Control, async move {
        let responses = responses.await;
        Event::Renewal(Box::new(Answered { rid, responses }))
    })
}

/// Sends all responses of a request in one write.
pub(crate) fn on_answered(client: &mut IotHub, link: &Link, answered: Answered) {
    let pending = &mut client.features.renewals.0;
    let Some(index) = pending.iter().position(|rid| *rid == answered.rid) else {
        return;
    };
    pending.swap_remove(index);
    pending.shrink_to_fit();
    for response in answered.responses {
        respond(link, &answered.rid, response);
    }
}

/// Refuses the pending requests of a closing connection. The SDK for C# would wait for their responses forever.
pub(crate) fn interrupt(client: &mut IotHub, link: &Link) {
    for rid in std::mem::take(&mut client.features.renewals.0) {
        respond(link, &rid, renewal::interrupted(client.session.now()));
    }
}

fn respond(link: &Link, rid: &str, (status, body): Response) {
    let topic = format!("$iothub/credentials/res/{status}/?$rid={rid}");
    send(link, topic, Bytes::from(body));
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_topics_of_renewals_are_recognized() {
        assert_eq!(
            parse_topic("$iothub/credentials/POST/issueCertificate/?$rid=a-1"),
            Some("a-1")
        );
        assert_eq!(parse_topic("$iothub/credentials/POST/other/?$rid=1"), None);
        assert!(is_response_filter("$iothub/credentials/res/#"));
        assert!(!is_response_filter("$iothub/credentials/POST/#"));
    }
}
