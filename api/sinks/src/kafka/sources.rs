//! The connections on which the metadata is read. They carry no records, so a slow write does not delay them.
//!
//! Each request is a task that outlives its caller's wait, so a slow broker's answer and connection are not lost.

use std::sync::Arc;
use std::time::Duration;

use tokio::task::JoinSet;
use tokio::time::timeout;

use super::connection::{Client, Connection, REQUEST_TIMEOUT, within};
use super::error::Error;
use super::protocol::Metadata;
use super::topic::Topic;
use crate::dial::Server;

/// An open connection that is silent for this long is replaced, because a firewall may have dropped it.
const REUSE_TIMEOUT: Duration = Duration::from_secs(5);
const MAX_IDLE_CONNECTIONS: usize = 16;

pub(super) type Answer = (Server, Result<Topic, Error>);
type Attempt = (Server, Result<(Connection, Topic), Error>);

/// At most one connection or request for each server.
#[derive(Default)]
pub(super) struct Sources {
    /// The connections without a request. The last one has answered most recently.
    pub(super) idle: Vec<Connection>,
    pending: Vec<Server>,
    attempts: JoinSet<Attempt>,
}

impl Sources {
    pub(super) fn is_pending(&self, server: &Server) -> bool {
        self.pending.contains(server)
    }

    /// Asks a server that has no pending request to describe the topic.
    pub(super) fn ask(&mut self, client: Arc<Client>, server: Server) {
        self.idle.retain(Connection::is_reusable);
        let index = self.idle.iter().position(|idle| idle.server == server);
        let idle = index.map(|index| self.idle.remove(index));
        self.pending.push(server.clone());
        self.attempts.spawn(async move {
            let described = Box::pin(describe_topic(&client, &server, idle));
            let result = within(REQUEST_TIMEOUT, &server, described).await;
            (server, result)
        });
    }

    /// Waits for an answer, unless no request is pending. It is cancel safe.
    pub(super) async fn next_answer(&mut self) -> Option<Answer> {
        let attempt = self.attempts.join_next().await?.ok()?;
        Some(self.finish(attempt))
    }

    /// Returns an answer that has already arrived.
    pub(super) fn try_next_answer(&mut self) -> Option<Answer> {
        let attempt = self.attempts.try_join_next()?.ok()?;
        Some(self.finish(attempt))
    }

    fn finish(&mut self, (server, result): Attempt) -> Answer {
        self.pending.retain(|pending| *pending != server);
        let topic = result.map(|(connection, topic)| {
            if self.idle.len() >= MAX_IDLE_CONNECTIONS {
                self.idle.remove(0);
            }
            self.idle.push(connection);
            topic
        });
        (server, topic)
    }
}

async fn describe_topic(
    client: &Arc<Client>,
    server: &Server,
    idle: Option<Connection>,
) -> Result<(Connection, Topic), Error> {
    let request = Metadata {
        topic: &client.settings.topic,
        includes_rights: false,
    };
    if let Some(mut connection) = idle {
        let answer = timeout(REUSE_TIMEOUT, connection.call(&request)).await;
        if let Ok(Ok(topic)) = answer {
            return Ok((connection, topic));
        }
    }
    let mut connection = client.open(server).await?;
    let topic = connection.call(&request).await?;
    Ok((connection, topic))
}
