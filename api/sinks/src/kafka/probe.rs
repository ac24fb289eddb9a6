//! Checks an endpoint without sending a record: the login, the topic, the advertised addresses and the right to write.
//!
//! Every broker is asked, and the newest metadata counts, because that is what a route ends up with.

use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roost_actors::sink::{Destination, Report, SinkError, Step};
use tokio::time::{Instant, sleep, timeout};

use super::cluster::Cluster;
use super::connection::{Client, within};
use super::error::{Cause, Code, Error};
use super::protocol::{Metadata, MinInSyncReplicas};
use super::settings::Settings;
use super::topic::Topic;
use crate::dial::{Dialer, Server};
use crate::transport::Transport;

/// The timeout for connecting to a broker, and again for its answer.
const BROKER_TIMEOUT: Duration = Duration::from_secs(8);
/// Only this many brokers are checked, the topic's leaders first.
const MAX_BROKERS: usize = 64;
/// How long, and at which interval, a producer id is asked for. A broker that has just started has none yet.
const PRODUCER_ID_TIME: Duration = Duration::from_secs(5);
const PRODUCER_ID_INTERVAL: Duration = Duration::from_millis(200);

/// The advertised address and the answer of each broker, by id.
type Answers = BTreeMap<i32, (Server, Result<Topic, Error>)>;

impl Settings {
    pub(crate) fn transport(&self) -> Transport {
        Transport {
            servers: self.servers.clone(),
            tls: self.tls.clone(),
        }
    }

    pub(crate) async fn probe(
        self,
        destination: &Destination,
        dialer: &Dialer,
        report: &mut Report,
    ) -> Result<(), SinkError> {
        let login = (self.login.as_ref())
            .map(|login| format!("logged in as {} with {}", login.username, login.mechanism));
        let connected = Cluster::connect(Client::new(self, destination, dialer)).await;
        let failed_step = connected.as_ref().err().map(|error| diagnose(error).0);
        if matches!(failed_step, None | Some(Step::Target | Step::Right)) {
            let anonymous = || "the broker needs no password".to_owned();
            report.pass(Step::Login, login.unwrap_or_else(anonymous));
        }
        match connected {
            Ok(mut cluster) => {
                let mut answers = Answers::new();
                // Newer metadata from the first pass may name further brokers.
                for _ in 0..2 {
                    ask_new_brokers(&mut cluster, &mut answers).await;
                }
                check_leaders(&cluster, report);
                let may_write = check_brokers(&cluster, answers, report);
                if !report.has_failed() {
                    check_replicas(&cluster.client, &cluster.topic, report).await;
                }
                check_right(&mut cluster, may_write, report).await;
            }
            Err(error) => fail(report, error),
        }
        Ok(())
    }
}

/// Connects to the brokers that are not in `answers`, and updates the cluster's metadata.
async fn ask_new_brokers(cluster: &mut Cluster, answers: &mut Answers) {
    let client = Arc::clone(&cluster.client);
    let mut brokers = Vec::from_iter(cluster.topic.brokers.clone());
    brokers.sort_by_cached_key(|(broker, _)| !is_leader(&cluster.topic, *broker));
    brokers.truncate(MAX_BROKERS);
    brokers.retain(|(broker, server)| answers.get(broker).is_none_or(|(known, _)| known != server));
    let asked = (brokers.iter()).map(|(broker, server)| ask_broker(&client, *broker, server));
    let asked = join_all(Vec::from_iter(asked));
    let results = asked.await;
    for ((broker, server), answer) in brokers.into_iter().zip(results) {
        if answer.is_ok() {
            _ = cluster.update((server.clone(), answer.clone()));
        }
        answers.insert(broker, (server, answer));
    }
}

fn is_leader(topic: &Topic, broker: i32) -> bool {
    topic.partitions.values().any(|one| one.leader == broker)
}

fn check_leaders(cluster: &Cluster, report: &mut Report) {
    let (topic, partitions) = (&cluster.client.settings.topic, cluster.partitions());
    match (0..partitions).find_map(|partition| cluster.leader(partition).err()) {
        Some(error) => fail(report, error),
        None => report.pass(
            Step::Target,
            format!(
                "the topic {topic} exists, and its partitions have leaders ({partitions} in all)"
            ),
        ),
    }
}

/// Reports on each broker. Returns whether the user may write to the topic, if the leaders say so.
fn check_brokers(cluster: &Cluster, answers: Answers, report: &mut Report) -> Option<bool> {
    let newest = &cluster.topic;
    let mut rights = Vec::new();
    for (broker, (server, answer)) in answers {
        let leads = is_leader(newest, broker);
        match answer {
            Ok(topic)
                if topic.code != Code::NONE
                    || topic.is_older_than(newest)
                    || !newest.brokers.contains_key(&broker) =>
            {
                let text = format!(
                    "broker {broker} at {server} has outdated metadata: check its connection to the controller"
                );
                let misses_election = newest.partitions.iter().any(|(index, partition)| {
                    let own = topic.partitions.get(index);
                    partition.leader == broker && own.is_none_or(|own| own.leader != broker)
                });
                if misses_election {
                    report.fail(Step::Target, text, &[]);
                } else {
                    report.warn(Step::Target, text, &[]);
                }
            }
            Ok(topic) => {
                let text = format!("broker {broker} answers at its advertised address {server}");
                report.pass(Step::Address, text);
                rights.extend(topic.may_write.filter(|_| leads));
            }
            Err(error) if leads => fail(report, error),
            Err(error) => {
                let (step, fields) = diagnose(&error);
                report.warn(step, error.reason, fields);
                report.advise("this broker leads no partition of the topic now");
            }
        }
    }
    rights.into_iter().min().or(newest.may_write)
}

/// Reports the partition with the fewest in-sync replicas, if it lacks any. A test message may go to another one.
async fn check_replicas(client: &Arc<Client>, topic: &Topic, report: &mut Report) {
    // Some servers that imitate Kafka list no in-sync replicas.
    let weakest = (topic.partitions.iter())
        .filter(|(_, one)| (1..one.replicas).contains(&one.in_sync_replicas))
        .min_by_key(|(_, one)| one.in_sync_replicas);
    let Some((index, partition)) = weakest else {
        return;
    };
    let name = &client.settings.topic;
    let read_minimum = Box::pin(async {
        let leader = topic.brokers.get(&partition.leader)?;
        let mut connection = client.open(leader).await.ok()?;
        connection.call(&MinInSyncReplicas(name)).await.ok()?
    });
    let (in_sync, all) = (partition.in_sync_replicas, partition.replicas);
    let text =
        format!("partition {index} of the topic {name} has {in_sync} of {all} replicas in sync");
    match timeout(BROKER_TIMEOUT, read_minimum).await {
        Ok(Some(minimum)) if in_sync < minimum => {
            let text = format!("{text}, but min.insync.replicas is {minimum}");
            report.fail(Step::Target, text, &[]);
        }
        Ok(Some(_)) => report.warn(Step::Target, text, &[]),
        Ok(None) | Err(_) => {
            report.warn(Step::Target, text, &[]);
            report.advise("writes fail if min.insync.replicas is higher, which the test can read with an ACL for DescribeConfigs");
        }
    }
}

async fn ask_broker(client: &Arc<Client>, broker: i32, server: &Server) -> Result<Topic, Error> {
    let mut connection = client
        .open_advertised(broker, server, BROKER_TIMEOUT)
        .await?;
    let request = Metadata {
        topic: &client.settings.topic,
        includes_rights: true,
    };
    within(BROKER_TIMEOUT, server, connection.call(&request)).await
}

async fn check_right(cluster: &mut Cluster, may_write: Option<bool>, report: &mut Report) {
    let topic = cluster.client.settings.topic.clone();
    let deadline = Instant::now() + PRODUCER_ID_TIME;
    let mut id = cluster.new_producer_id().await;
    while id.is_err() && Instant::now() < deadline {
        sleep(PRODUCER_ID_INTERVAL).await;
        cluster.change_source();
        id = cluster.new_producer_id().await;
        if id.as_ref().is_err_and(Error::is_final) {
            break;
        }
    }
    match (may_write, id) {
        (Some(false), _) => {
            let missing = Error::of_topic(&topic, Code::TOPIC_AUTHORIZATION_FAILED);
            fail(report, missing);
        }
        (_, Err(error)) => fail(report, error),
        (Some(true), Ok(_)) => {
            report.pass(
                Step::Right,
                format!("the user may write to the topic {topic}"),
            );
        }
        (None, Ok(_)) => report.skip(Step::Right, "no broker reports the user's access"),
    }
}

fn fail(report: &mut Report, error: Error) {
    let (step, fields) = diagnose(&error);
    report.fail(step, error.reason, fields);
}

/// Returns the step that has failed, and the endpoint's fields that can correct it.
fn diagnose(error: &Error) -> (Step, &'static [&'static str]) {
    match error.cause {
        Cause::Network(_) | Cause::Protocol => (Step::Address, &["url"]),
        Cause::Advertised(_) => (Step::Address, &[]),
        Cause::Tls => (Step::Tls, &["url", "caCertificate"]),
        Cause::ClientCertificate => (Step::Tls, &["clientCertificate", "clientKey"]),
        Cause::MissingLogin | Cause::Credentials => (Step::Login, &["username", "password"]),
        Cause::UnexpectedLogin => (Step::Login, &["username", "url"]),
        Cause::Mechanism => (Step::Login, &["mechanism"]),
        Cause::UnknownTopic => (Step::Target, &["topic"]),
        Cause::Broker | Cause::Quota | Cause::Policy => (Step::Target, &[]),
        Cause::MissingRight | Cause::NoIdempotence => (Step::Right, &[]),
    }
}
