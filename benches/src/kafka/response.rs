//! Decodes the responses to the requests of [`super::request`].

use std::collections::HashMap;
use std::net::{IpAddr, SocketAddr};

use anyhow::{Context, anyhow, ensure};
use kafka_protocol::messages::{ListOffsetsResponse, MetadataResponse, ProduceResponse};
use kafka_protocol::protocol::Decodable as _;

use super::request::VERSION;
use crate::targets::Targets;

#[derive(Debug, PartialEq, Eq)]
pub(super) struct Partition {
    pub(super) index: i32,
    pub(super) leader: SocketAddr,
}

/// Returns the partitions of the only topic in a Metadata response; at least one.
///
/// # Errors
/// The topic does not exist, a partition has no leader, or a broker advertises anything but a loopback address.
pub(super) fn partitions(mut body: &[u8]) -> anyhow::Result<Vec<Partition>> {
    let response = MetadataResponse::decode(&mut body, VERSION)?;
    let mut brokers = HashMap::new();
    for broker in &response.brokers {
        let (id, host) = (broker.node_id.0, &broker.host);
        let ip: IpAddr = host
            .parse()
            .with_context(|| format!("broker {id} advertises {host}, not a loopback address"))?;
        let address = SocketAddr::new(ip, u16::try_from(broker.port)?);
        Targets::new(vec![address]).map_err(|error| anyhow!(error))?;
        brokers.insert(id, address);
    }
    let topic = response.topics.first().context("it is not described")?;
    check_error_code(topic.error_code)?;
    let mut partitions = Vec::new();
    for partition in &topic.partitions {
        check_error_code(partition.error_code)?;
        let index = partition.partition_index;
        let leader = *brokers
            .get(&partition.leader_id.0)
            .with_context(|| format!("partition {index} has no leader"))?;
        partitions.push(Partition { index, leader });
    }
    ensure!(!partitions.is_empty(), "it has no partitions");
    Ok(partitions)
}

/// Checks a Produce response.
///
/// # Errors
/// The broker has refused the records.
pub(super) fn produced(mut body: &[u8]) -> anyhow::Result<()> {
    let topics = ProduceResponse::decode(&mut body, VERSION)?.responses;
    let partition = topics
        .iter()
        .find_map(|topic| topic.partition_responses.first());
    check_error_code(partition.context("a response has no partition")?.error_code)
}

/// Returns the offset in a response to [`super::request::latest_offset`].
///
/// # Errors
/// The broker does not lead the partition.
pub(super) fn offset(mut body: &[u8]) -> anyhow::Result<u64> {
    let topics = ListOffsetsResponse::decode(&mut body, VERSION)?.topics;
    let partition = topics.iter().find_map(|topic| topic.partitions.first());
    let partition = partition.context("a response has no partition")?;
    check_error_code(partition.error_code)?;
    Ok(u64::try_from(partition.offset)?)
}

fn check_error_code(code: i16) -> anyhow::Result<()> {
    ensure!(code == 0, "Kafka responds with the error code {code}");
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A Metadata response with broker 1 at `host`, port 9092, which leads partition 0 of the topic `t`.
    fn metadata(host: &str) -> Vec<u8> {
        let words =
            |words: &[i32]| Vec::from_iter(words.iter().flat_map(|word| word.to_be_bytes()));
        [
            words(&[0, 1, 1]),
            vec![0, host.len() as u8],
            host.into(),
            words(&[9092]),
            vec![0xff; 4],
            words(&[1, 1]),
            vec![0, 0, 0, 1, b't', 0],
            words(&[1]),
            vec![0, 0],
            words(&[0, 1, 1, 1, 1, 1]),
        ]
        .concat()
    }

    #[test]
    fn only_leaders_on_loopback_are_accepted() {
        let leader = "127.0.0.2:9092".parse().unwrap();
        let found = partitions(&metadata("127.0.0.2")).unwrap();
        assert_eq!(found, [Partition { index: 0, leader }]);
        for host in ["192.0.2.1", "kafka.example"] {
            let refused = partitions(&metadata(host)).unwrap_err().to_string();
            assert!(refused.contains("loopback"), "{refused}");
        }
    }

    #[test]
    fn refused_records_are_an_error() {
        let partition = [0, 0, 0, 1, 0, 1, b't', 0, 0, 0, 1, 0, 0, 0, 0];
        let response = |code| [&partition[..], &[0, code], &[0; 20]].concat();
        assert!(produced(&response(0)).is_ok());
        assert!(produced(&response(19)).is_err());
        assert!(produced(&response(0)[..10]).is_err());
    }
}
