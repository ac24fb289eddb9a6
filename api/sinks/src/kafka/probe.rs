//! Checks an endpoint without sending a record: the login, the topic, the advertised addresses and the right to write.

use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;

use futures::future::join_all;
use roost_actors::sink::{Destination, Report, Step};

use super::cluster::Cluster;
use super::connection::{Client, within};
use super::error::{Cause, Code, Error};
use super::protocol::Metadata;
use super::settings::Settings;
use crate::dial::{Dialer, Server};
use crate::failure::SinkError;
use crate::transport::Transport;

/// The timeout for connecting to a broker, and again for its answer.
const BROKER_TIMEOUT: Duration = Duration::from_secs(8);
/// Only this many brokers are checked, the topic's leaders first.
const MAX_BROKERS: usize = 64;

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
                let may_write = check_brokers(&mut cluster, report).await;
                check_right(&mut cluster, may_write, report).await;
            }
            Err(error) => fail(report, error),
        }
        Ok(())
    }
}

/// Connects to every broker. Returns whether the user may write to the topic, if a broker says so.
async fn check_brokers(cluster: &mut Cluster, report: &mut Report) -> Option<bool> {
    let client = Arc::clone(&cluster.client);
    let (topic, partitions) = (&client.settings.topic, cluster.partitions());
    let mut leaders = BTreeSet::new();
    let mut leaderless = None;
    for partition in 0..partitions {
        match cluster.leader(partition) {
            Ok((broker, _)) => _ = leaders.insert(broker),
            Err(error) => leaderless = leaderless.or(Some(error)),
        }
    }
    match leaderless {
        Some(error) => fail(report, error),
        None => report.pass(
            Step::Target,
            format!(
                "the topic {topic} exists, and its partitions have leaders ({partitions} in all)"
            ),
        ),
    }
    let mut brokers = Vec::from_iter(&cluster.topic.brokers);
    brokers.sort_by_key(|(broker, _)| !leaders.contains(*broker));
    brokers.truncate(MAX_BROKERS);
    let asked = (brokers.iter()).map(|(broker, server)| ask_broker(&client, **broker, server));
    let answers = join_all(Vec::from_iter(asked)).await;
    let mut may_write = None;
    for ((broker, server), answer) in brokers.into_iter().zip(answers) {
        match answer {
            Ok(right) => {
                let text = format!("broker {broker} answers at its advertised address {server}");
                report.pass(Step::Address, text);
                may_write = may_write.or(right);
            }
            Err(error) if leaders.contains(broker) => fail(report, error),
            Err(error) => {
                let (step, fields) = diagnose(&error);
                report.warn(step, error.reason, fields);
                report.advise("this broker leads no partition of the topic now");
            }
        }
    }
    may_write
}

async fn ask_broker(
    client: &Arc<Client>,
    broker: i32,
    server: &Server,
) -> Result<Option<bool>, Error> {
    let mut connection = client
        .open_advertised(broker, server, BROKER_TIMEOUT)
        .await?;
    let request = Metadata {
        topic: &client.settings.topic,
        includes_rights: true,
    };
    let topic = within(BROKER_TIMEOUT, server, connection.call(&request)).await?;
    Ok(topic.may_write)
}

async fn check_right(cluster: &mut Cluster, may_write: Option<bool>, report: &mut Report) {
    let topic = cluster.client.settings.topic.clone();
    match (may_write, cluster.new_producer_id().await) {
        (Some(false), _) => {
            let missing = Error::of_topic(&topic, Code::TOPIC_AUTHORIZATION_FAILED);
            fail(report, missing);
        }
        // A broker that has just started has no block of producer ids yet.
        (_, Err(error)) if error.cause == Cause::Broker => {
            report.warn(Step::Right, format!("{error}; test again in a moment"), &[])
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
        Cause::Broker | Cause::Quota => (Step::Target, &[]),
        Cause::MissingRight => (Step::Right, &[]),
    }
}
