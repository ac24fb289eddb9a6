//! The topic's partitions and leaders, according to the best-informed broker.
//!
//! A broker that is cut off from the controller still answers, with the metadata that it had then. Therefore:
//!
//! - After a failure, the next broker is asked, whether it is in the URL or only advertised.
//! - Older metadata is ignored, unless it comes from the source of the current metadata or that source is gone. The
//!   topic may then have been created again.
//! - A missing topic or right is reported only if no other broker describes the topic.

use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::connection::{Client, REQUEST_TIMEOUT, within};
use super::error::{Cause, Code, Error};
use super::protocol::{InitProducerId, ProducerId};
use super::sources::{Answer, Sources};
use super::topic::Topic;
use crate::dial::Server;

/// The metadata is read again after this time, to notice added partitions.
const MAX_METADATA_AGE: Duration = Duration::from_secs(15);
/// How long a broker may take to describe the topic before the next one is asked as well.
const HEDGE_DELAY: Duration = Duration::from_millis(500);
/// How long the other brokers are waited for after a refusal or an outdated answer.
const CONFIRMATION_TIMEOUT: Duration = Duration::from_secs(8);
/// How many advertised brokers are asked after those in the URL.
const MAX_ADVERTISED_SOURCES: usize = 8;

pub(super) struct Cluster {
    pub(super) client: Arc<Client>,
    pub(super) topic: Topic,
    /// The server that has sent `topic`, until it fails to answer.
    source: Option<Server>,
    sources: Sources,
    /// Some addresses from the last answer that was not outdated. A refusal has them too.
    advertised: Vec<Server>,
    last_asked: Option<Server>,
    /// Whether the next read begins after `last_asked` instead of at `source`.
    should_rotate: bool,
    refresh_at: Instant,
}

impl Cluster {
    /// Returns a cluster whose metadata is yet to be read.
    pub(super) fn new(client: Arc<Client>) -> Self {
        Self {
            client,
            topic: Topic::default(),
            source: None,
            sources: Sources::default(),
            advertised: Vec::new(),
            last_asked: None,
            should_rotate: false,
            refresh_at: Instant::now(),
        }
    }

    pub(super) async fn connect(client: Arc<Client>) -> Result<Self, Error> {
        let mut cluster = Self::new(client);
        cluster.read_metadata().await?;
        Ok(cluster)
    }

    /// Returns the number of partitions, which is at least one.
    pub(super) fn partitions(&self) -> i32 {
        self.topic.partitions.len() as i32
    }

    /// Returns the id and the advertised address of a partition's leader.
    pub(super) fn leader(&self, partition: i32) -> Result<(i32, &Server), Error> {
        let id = self.topic.partitions.get(&partition).map(|one| one.leader);
        let leader = id.and_then(|id| Some((id, self.topic.brokers.get(&id)?)));
        leader.ok_or_else(|| Error::leaderless(&self.client.settings.topic, partition))
    }

    pub(super) fn is_stale(&self) -> bool {
        self.should_rotate || self.refresh_at <= Instant::now()
    }

    /// Reads the metadata again. If no broker answers, the old metadata stays in use. It is cancel safe.
    pub(super) async fn refresh(&mut self) -> Result<(), Error> {
        match self.read_metadata().await {
            Err(error) if error.is_final() => Err(error),
            _ => Ok(()),
        }
    }

    /// Marks the metadata as stale, and makes the next read ask another broker.
    pub(super) fn change_source(&mut self) {
        self.should_rotate = true;
    }

    /// Reads the metadata to find a broker that answers, and asks that broker for a producer id.
    pub(super) async fn new_producer_id(&mut self) -> Result<ProducerId, Error> {
        let mut connection = loop {
            self.read_metadata().await?;
            if let Some(connection) = self.sources.idle.pop() {
                break connection;
            }
        };
        let server = connection.server.clone();
        let (code, id) = within(REQUEST_TIMEOUT, &server, connection.call(&InitProducerId)).await?;
        self.sources.idle.push(connection);
        let error = match code {
            Code::NONE => return Ok(id),
            _ => Error::of_topic(&self.client.settings.topic, code),
        };
        Err(match error.cause {
            Cause::Broker => Error::new(
                Cause::Broker,
                format!("{server} gives no id to an idempotent producer ({code})"),
            ),
            _ => error,
        })
    }

    /// Takes over a server's metadata. Returns `false` if it is outdated.
    pub(super) fn update(&mut self, (server, answer): Answer) -> Result<bool, Error> {
        if answer.is_err() {
            self.source.take_if(|source| *source == server);
        }
        let topic = answer?;
        let name = &self.client.settings.topic;
        let is_other_source = self.source.as_ref().is_some_and(|one| *one != server);
        let checked = match topic.code {
            Code::NONE if topic.partitions.is_empty() => Err(Error::leaderless(name, 0)),
            Code::NONE if is_other_source && topic.is_older_than(&self.topic) => return Ok(false),
            Code::NONE => Ok(()),
            code => Err(Error::of_topic(name, code)),
        };
        let advertised = topic.brokers.values().take(MAX_ADVERTISED_SOURCES);
        self.advertised = advertised.cloned().collect();
        checked?;
        (self.topic, self.source) = (topic, Some(server));
        Ok(true)
    }

    async fn read_metadata(&mut self) -> Result<(), Error> {
        while let Some(late) = self.sources.try_next_answer() {
            _ = self.update(late);
        }
        let result = self.ask_brokers().await;
        self.should_rotate = result.as_ref().is_err_and(Error::is_final);
        self.refresh_at = Instant::now() + MAX_METADATA_AGE;
        result
    }

    /// Asks the brokers in turn, without waiting for slow ones, until one has current metadata.
    async fn ask_brokers(&mut self) -> Result<(), Error> {
        let mut deadline = Instant::now() + REQUEST_TIMEOUT;
        let mut failure: Option<Error> = None;
        let mut has_outdated = false;
        let mut asked = Vec::new();
        while Instant::now() < deadline {
            if let Some(server) = self.next_server(&asked) {
                self.sources.ask(Arc::clone(&self.client), server.clone());
                self.last_asked = Some(server.clone());
                asked.push(server);
            }
            let hedge_at = deadline.min(Instant::now() + HEDGE_DELAY);
            let answer = match timeout_at(hedge_at, self.sources.next_answer()).await {
                Ok(Some(answer)) => answer,
                Ok(None) => break,
                Err(_) => continue,
            };
            match self.update(answer) {
                Ok(true) => return Ok(()),
                Ok(false) => has_outdated = true,
                Err(error) if failure.as_ref().map(relevance) < Some(relevance(&error)) => {
                    failure = Some(error);
                }
                Err(_) => {}
            }
            if has_outdated || failure.as_ref().is_some_and(Error::is_final) {
                deadline = deadline.min(Instant::now() + CONFIRMATION_TIMEOUT);
            }
        }
        let first = &self.client.settings.servers[0];
        let failure = failure.unwrap_or_else(|| Error::timeout(first, REQUEST_TIMEOUT));
        if has_outdated && !failure.is_final() {
            return Ok(());
        }
        Err(failure)
    }

    /// Returns the server whose turn it is, among those that are neither in `asked` nor being asked.
    fn next_server(&self, asked: &[Server]) -> Option<Server> {
        let configured = self.client.settings.servers.iter();
        // Each answer may advertise other addresses.
        if asked.len() > configured.len() + MAX_ADVERTISED_SOURCES {
            return None;
        }
        let mut ring = Vec::new();
        for server in configured.chain(&self.advertised).chain(&self.source) {
            if !ring.contains(&server) {
                ring.push(server);
            }
        }
        let last = (ring.iter()).position(|server| Some(*server) == self.last_asked.as_ref());
        ring.rotate_left(last.map_or(0, |index| index + 1));
        let preferred = self.source.as_ref().filter(|_| !self.should_rotate);
        let mut servers = preferred.into_iter().chain(ring);
        let next = servers.find(|one| !asked.contains(one) && !self.sources.is_pending(one));
        next.cloned()
    }
}

/// Ranks errors by how far the request got. A broker that lacks the topic has accepted the user and the right.
fn relevance(error: &Error) -> u8 {
    match error.cause {
        Cause::UnknownTopic => 4,
        Cause::MissingRight => 3,
        _ if error.is_final() => 2,
        Cause::Network(_) => 0,
        _ => 1,
    }
}

#[cfg(test)]
pub(super) mod tests {
    use futures::FutureExt as _;
    use roost_model::routing::EndpointType;
    use serde_json::json;

    use super::*;
    use crate::config::RoutingConfig;
    use crate::dial::Dialer;
    use crate::kafka::settings::Settings;
    use crate::kafka::topic::Partition;
    use crate::tests::destination;

    fn server(broker: i32) -> Server {
        let host = format!("broker-{broker}.invalid");
        Server { host, port: 9092 }
    }

    /// Returns the answer of `broker`, which lists the brokers 1 to `brokers` and a partition for each epoch.
    fn answer(broker: i32, brokers: i32, topic_id: u8, epochs: &[i32]) -> Answer {
        let partition = |epoch: &i32| Partition {
            leader_epoch: *epoch,
            ..Partition::default()
        };
        let mut topic = Topic {
            brokers: (1..=brokers).map(|id| (id, server(id))).collect(),
            partitions: (0..).zip(epochs.iter().map(partition)).collect(),
            ..Topic::default()
        };
        topic.identity.topic = [topic_id; 16];
        (server(broker), Ok(topic))
    }

    /// Returns a cluster without connections, whose first broker has described two partitions at epoch 5.
    pub(in crate::kafka) fn cluster() -> Cluster {
        let fields = json!({"name": "k", "url": "kafka://broker-1.invalid", "topic": "events"});
        let destination = destination(EndpointType::Kafka, fields);
        let settings = Settings::parse(&destination.endpoint).unwrap();
        let dialer = Dialer::new(&RoutingConfig::default(), None).now_or_never();
        let mut cluster = Cluster::new(Client::new(settings, &destination, &dialer.unwrap()));
        assert!(cluster.update(answer(1, 3, 1, &[5, 5])).unwrap());
        cluster
    }

    #[test]
    fn older_metadata_is_ignored_unless_the_topic_may_be_new() {
        for (case, answer, is_taken) in [
            ("an election", answer(2, 3, 1, &[6, 5]), true),
            ("a missed election", answer(2, 3, 1, &[4, 5]), false),
            ("a missed partition", answer(2, 3, 1, &[5]), false),
            ("no epochs", answer(2, 3, 0, &[-1, -1]), true),
            ("a new topic", answer(2, 3, 2, &[0]), true),
            ("a new topic without an id", answer(1, 3, 0, &[0]), true),
            ("a fenced broker's topic", answer(4, 4, 2, &[9, 9]), false),
        ] {
            assert_eq!(cluster().update(answer).unwrap(), is_taken, "{case}");
        }
        let mut cluster = cluster();
        let silence = Error::timeout(&server(1), REQUEST_TIMEOUT);
        cluster.update((server(1), Err(silence))).unwrap_err();
        assert!(cluster.update(answer(2, 3, 0, &[0])).unwrap());
    }

    #[test]
    fn the_advertised_brokers_take_turns_only_after_a_failure() {
        let mut cluster = cluster();
        cluster.last_asked = Some(server(1));
        assert_eq!(cluster.next_server(&[]), Some(server(1)));
        cluster.change_source();
        for broker in [2, 3, 1] {
            cluster.last_asked = cluster.next_server(&[]);
            assert_eq!(cluster.last_asked, Some(server(broker)));
        }
        assert_eq!(cluster.next_server(&[1, 2, 3].map(server)), None);
    }
}
