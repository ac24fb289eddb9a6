//! Kafka clients that read the hub. The scenarios are in `tests/python/kafka_readers`; each script starts its own cluster.
//!
//! To run selected scenarios: `$(scripts/python-env.sh) SCRIPT BINARY FOLDER FIRST_ADDRESS SCENARIO…`.

use crate::sdk::python::run_scenarios;

#[tokio::test]
async fn clients_read_commit_and_are_refused_as_documented() {
    run_scenarios("kafka_readers/clients.py", "it-kafka", "127.0.93.10").await;
}

#[tokio::test]
async fn readers_and_commits_outlive_nodes() {
    run_scenarios("kafka_readers/outages.py", "it-kafka-kills", "127.0.93.11").await;
}
