//! `roost kafka config`

use std::path::Path;

use anyhow::{Context as _, ensure};
use clap::builder::NonEmptyStringValueParser;
use clap::{Args, ValueEnum};
use roost::files;
use roost::output::{one_line, outln};
use roost_admin::PolicyDocument;
use roost_admin::kafka::KafkaListener;
use roost_model::{ConnectionString, SymmetricKey};
use serde::Deserialize;

use crate::service::{Credential, ServiceClient, Target, TargetArgs, without_port};

const USER: &str = "$ConnectionString";
const LOGIN_MODULE: &str = "org.apache.kafka.common.security.plain.PlainLoginModule";

/// Print the properties of a Kafka client, which include a policy's key
#[derive(Debug, Args)]
pub(super) struct ConfigArgs {
    /// The client's policy. Only the hub's owner can name another policy than its own
    #[arg(default_value = "service", value_parser = NonEmptyStringValueParser::new())]
    policy: String,

    /// The client library
    #[arg(long, value_enum, default_value = "librdkafka")]
    format: Format,

    #[command(flatten)]
    target: TargetArgs,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum Format {
    /// For kcat and confluent-kafka
    Librdkafka,
    /// For Kafka's own client and tools
    Java,
}

/// The response of `GET /messages/events`.
#[derive(Deserialize)]
struct EventStream {
    kafka: KafkaListener,
}

impl ConfigArgs {
    pub(super) async fn execute(self) -> anyhow::Result<()> {
        let mut target = self.target.resolve()?;
        let policy = &self.policy;
        let key = connection_string(&target, policy)
            .await
            .with_context(|| format!("cannot read the key of the policy {policy} (to use another, such as your own, give its name)"))?;
        let password = key.to_string();
        // Asking with the client's key also checks that it may read events.
        target.credential = Credential::Key(key);
        let client = ServiceClient::new(&target)?;
        let response = client
            .get(&["messages", "events"], &[])
            .await
            .with_context(|| format!("cannot read events with the policy {policy}"))?;
        let stream: EventStream = response.json().await?;
        let listener = stream.kafka;
        let port = listener.port.context(
            "this node has no Kafka listener: set kafka.listen, for example to [\"0.0.0.0:9093\"], in each node's \
             configuration and restart the nodes",
        )?;
        let ca = target.ca().map(ca_location).transpose()?;
        let servers = bootstrap_servers(&target.hosts, port);
        let lines = self.format.properties(&servers, &password, ca.as_deref());
        outln!("# Topic: {}", one_line(&listener.topic));
        outln!("{}", lines.join("\n"));
        Ok(())
    }
}

impl Format {
    /// Returns the lines of a properties file. Without `ca`, the client trusts its system's CAs.
    fn properties(self, servers: &str, password: &str, ca: Option<&str>) -> Vec<String> {
        let mut lines = vec![
            format!("bootstrap.servers={servers}"),
            "security.protocol=SASL_SSL".to_owned(),
            "sasl.mechanism=PLAIN".to_owned(),
        ];
        match self {
            Self::Librdkafka => {
                lines.push(format!("sasl.username={USER}"));
                lines.push(format!("sasl.password={password}"));
                lines.extend(ca.map(|path| format!("ssl.ca.location={path}")));
            }
            Self::Java => {
                // Host names, policy names and keys have no character that needs an escape.
                lines.push(format!(
                    r#"sasl.jaas.config={LOGIN_MODULE} required username="{USER}" password="{password}";"#
                ));
                if let Some(path) = ca {
                    lines.push("ssl.truststore.type=PEM".to_owned());
                    lines.push(format!("ssl.truststore.location={}", escape_java(path)));
                }
            }
        }
        lines
    }
}

/// Returns the caller's own connection string if it is for `policy`, and otherwise reads the policy's primary key.
async fn connection_string(target: &Target, policy: &str) -> anyhow::Result<ConnectionString> {
    if let Credential::Key(own) = &target.credential
        && target.policy()? == policy
    {
        return Ok(own.clone());
    }
    let client = ServiceClient::new(target)?;
    let response = client.get(&["admin", "policies", policy], &[]).await?;
    let document: PolicyDocument = response.json().await?;
    let key = document.primary_key.context("the response has no key")?;
    let key = SymmetricKey::from_base64(&key)?;
    Ok(ConnectionString::policy(client.host().clone(), policy, key))
}

fn bootstrap_servers(hosts: &[String], port: u16) -> String {
    let servers = hosts
        .iter()
        .map(|host| format!("{}:{port}", without_port(host)));
    Vec::from_iter(servers).join(",")
}

/// Returns the absolute path of a CA's file, if Kafka clients can read the file.
fn ca_location(file: &Path) -> anyhow::Result<String> {
    ensure!(
        String::from_utf8_lossy(&files::read_bytes(file)?).contains("-----BEGIN CERTIFICATE-----"),
        "Kafka clients need the CA in PEM: convert {} with `openssl x509`, and give the result with --ca",
        file.display()
    );
    let path = std::path::absolute(file)?;
    // The files of `kcat -F` have no escapes, and their lines are trimmed.
    let text = path
        .to_str()
        .filter(|text| !text.contains(char::is_control) && !text.ends_with(' '));
    text.map(str::to_owned).with_context(|| {
        format!("a properties file cannot contain the path {path:?}: move the CA's file")
    })
}

/// Escapes a value for Java's `Properties.load`, which reads ISO 8859-1.
fn escape_java(value: &str) -> String {
    let units = value.encode_utf16().map(|unit| match u8::try_from(unit) {
        Ok(b'\\') => r"\\".to_owned(),
        Ok(byte @ b' '..=b'~') => char::from(byte).to_string(),
        _ => format!("\\u{unit:04x}"),
    });
    units.collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_path_of_the_ca_is_escaped_only_for_java() {
        for (format, expected) in [
            (Format::Librdkafka, r"ssl.ca.location=/a b\ü𝄞"),
            (
                Format::Java,
                r"ssl.truststore.location=/a b\\\u00fc\ud834\udd1e",
            ),
        ] {
            let lines = format.properties("hub:9093", "key", Some(r"/a b\ü𝄞"));
            assert_eq!(lines.last().unwrap(), expected);
            let lines = format.properties("hub:9093", "key", None);
            assert!(!lines.iter().any(|line| line.starts_with("ssl.")));
        }
    }

    #[test]
    fn the_kafka_port_replaces_the_https_port() {
        let hosts = ["a.example", "10.0.0.1:8443", "[::1]"].map(str::to_owned);
        assert_eq!(
            bootstrap_servers(&hosts, 9093),
            "a.example:9093,10.0.0.1:9093,[::1]:9093"
        );
    }

    #[test]
    fn a_ca_that_clients_cannot_load_is_refused() {
        let folder = tempfile::tempdir().unwrap();
        let pem = "-----BEGIN CERTIFICATE-----\n";
        for (name, content, is_usable) in [
            ("my ca.pem", pem, true),
            ("ca.der", "0", false),
            ("a\nb.pem", pem, false),
        ] {
            let file = folder.path().join(name);
            std::fs::write(&file, content).unwrap();
            assert_eq!(ca_location(&file).is_ok(), is_usable, "{name}");
        }
    }
}
