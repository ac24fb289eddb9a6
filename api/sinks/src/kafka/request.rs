//! A produce request in flight. It owns its connection, so it can outlive the call that started it.

use std::sync::Arc;
use std::time::Duration;

use futures::future::{BoxFuture, MaybeDone};

use super::connection::{Client, Connection, REQUEST_TIMEOUT, within};
use super::error::{Cause, Code, Error};
use super::protocol::{Metadata, Produce, ProduceResponse};
use super::topic::TopicIdentity;
use crate::dial::Server;

/// After this time without a response, the request is repeated on a new connection.
const PRODUCE_TIMEOUT: Duration = Duration::from_secs(60);

pub(super) struct InFlight {
    pub(super) broker: i32,
    pub(super) server: Server,
    /// The partitions of the request's batches, and whether each batch was in doubt before.
    pub(super) partitions: Vec<(i32, bool)>,
    pub(super) outcome: MaybeDone<BoxFuture<'static, Outcome>>,
}

pub(super) enum Outcome {
    Answered(Box<Connection>, ProduceResponse),
    /// The broker may have received the request.
    Unanswered(Error),
    /// There is no connection.
    Unsent(Error),
}

/// Sends a request to a leader, on the `idle` connection if that is still usable.
pub(super) async fn produce(
    client: Arc<Client>,
    (broker, server): (i32, Server),
    idle: Option<Connection>,
    identity: TopicIdentity,
    request: Produce,
) -> Outcome {
    let mut connection = match idle.filter(|idle| idle.is_reusable() && idle.server == server) {
        Some(connection) => connection,
        None => match connect(&client, broker, &server, &identity).await {
            Ok(connection) => connection,
            Err(error) => return Outcome::Unsent(error),
        },
    };
    match within(PRODUCE_TIMEOUT, &server, connection.call(&request)).await {
        Ok(response) => Outcome::Answered(Box::new(connection), response),
        Err(error) => Outcome::Unanswered(error),
    }
}

/// Connects to a leader, and checks that it has the topic for which the batches were numbered.
async fn connect(
    client: &Arc<Client>,
    broker: i32,
    server: &Server,
    identity: &TopicIdentity,
) -> Result<Connection, Error> {
    let mut connection = client
        .open_advertised(broker, server, REQUEST_TIMEOUT)
        .await?;
    let name = &client.settings.topic;
    let request = Metadata {
        topic: name,
        includes_rights: false,
    };
    let topic = within(REQUEST_TIMEOUT, server, connection.call(&request)).await?;
    let reason = match topic.code {
        Code::NONE if !topic.identity.contradicts(identity) => return Ok(connection),
        Code::NONE => format!("{server} has another topic with the name {name}"),
        code => format!("{server} does not have the topic {name} ({code})"),
    };
    Err(Error::new(Cause::Broker, reason))
}
