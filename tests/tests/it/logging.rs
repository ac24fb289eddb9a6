//! A node's log under floods, with a pipe that nobody reads, and for clients that violate their protocol.

use std::io::{BufRead as _, BufReader, PipeReader};
use std::process::{Child, Command, Stdio};
use std::sync::{Arc, Mutex};
use std::thread::JoinHandle;

use futures::StreamExt as _;
use reqwest::{Method, StatusCode};
use roost_harness::{Fleet, FleetPlan, Logs, ServiceClient, Timeout, roost_binary, until};
use roost_mqtt::client::{Client, QoS};
use serde_json::Value;

use crate::fixture::{WAIT_TIMEOUT, scratch};
use crate::sdk::python::run_scenarios;

/// A node whose standard output and standard error are one pipe, with lines of JSON.
struct PipedNode {
    fleet: Fleet,
    process: Child,
    owner: ServiceClient,
    pipe: Option<PipeReader>,
    lines: Arc<Mutex<Vec<Value>>>,
}

impl PipedNode {
    async fn start(name: &str) -> Self {
        let fleet = Fleet::prepare(FleetPlan {
            partitions: 1,
            logs: Logs::Usual,
            ..FleetPlan::new(&scratch(&format!("it-{name}")), 1)
        })
        .unwrap();
        let (pipe, output) = std::io::pipe().unwrap();
        let process = Command::new(roost_binary().unwrap())
            .args(["node", "--config"])
            .arg(fleet.configure(1, [1]).unwrap())
            .env("ROOST_LOG__FORMAT", "json")
            .env_remove("RUST_LOG")
            .stdin(Stdio::null())
            .stdout(output.try_clone().unwrap())
            .stderr(output)
            .spawn()
            .unwrap();
        let node = Self {
            owner: fleet.service(1).unwrap(),
            fleet,
            process,
            pipe: Some(pipe),
            lines: Arc::default(),
        };
        node.fleet.until_ready(1).await.unwrap();
        node
    }

    /// Reads the pipe from now on. The thread ends with the node.
    fn read_log(&mut self) -> JoinHandle<()> {
        let pipe = self.pipe.take().unwrap();
        let lines = Arc::clone(&self.lines);
        std::thread::spawn(move || {
            for line in BufReader::new(pipe).lines() {
                let line = serde_json::from_str(&line.unwrap()).unwrap();
                lines.lock().unwrap().push(line);
            }
        })
    }

    /// Returns the lines read so far whose message starts with `message`.
    fn lines(&self, message: &str) -> Vec<Value> {
        let lines = self.lines.lock().unwrap();
        let matches = |line: &&Value| line["message"].as_str().unwrap().starts_with(message);
        lines.iter().filter(matches).cloned().collect()
    }

    async fn metric(&self, name: &str) -> f64 {
        self.fleet.probes(1).unwrap().metric(name).await.unwrap()
    }

    async fn stop(&mut self) {
        let signal = format!("kill -TERM {}", self.process.id());
        assert!(
            Command::new("sh")
                .args(["-c", &signal])
                .status()
                .unwrap()
                .success()
        );
        let exited = || std::future::ready(self.process.try_wait().unwrap().ok_or("it runs"));
        let status = until("the node's exit", Timeout::seconds(180), exited).await;
        assert!(status.unwrap().success());
    }

    /// A request without credentials, which writes an audit line of more than a kilobyte.
    async fn audited_request(&self, number: usize) -> StatusCode {
        let path = format!("/devices/{number}-{}", "𝄞".repeat(240));
        let response = self
            .owner
            .request(Method::DELETE, &path)
            .send()
            .await
            .unwrap();
        let status = response.status();
        response.bytes().await.unwrap();
        status
    }

    /// The numbers of the audited requests whose lines were read.
    fn audited(&self) -> Vec<usize> {
        let number = |line: &Value| {
            let (number, _) = line["name"].as_str().unwrap().split_once('-').unwrap();
            number.parse().unwrap()
        };
        self.lines("delete device").iter().map(number).collect()
    }
}

impl Drop for PipedNode {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[tokio::test]
async fn a_pipe_that_nobody_reads_stops_no_device_and_loses_no_audit_line() {
    let mut node = PipedNode::start("log-stuck").await;
    let device = node
        .owner
        .create_device(&"early".parse().unwrap())
        .await
        .unwrap();

    println!("audit lines fill the queue, until their requests are refused");
    let mut audited = 0;
    while node.audited_request(audited).await != StatusCode::SERVICE_UNAVAILABLE {
        audited += 1;
        assert!(audited < 10_000, "the queue has no bound");
    }
    let queued = node.metric("roost_log_queued_bytes").await;
    assert!((4.0..4.1).contains(&(queued / 1_048_576.0)), "{queued}");
    let late = "late".parse().unwrap();
    let refusal = node.owner.create_device(&late).await.unwrap_err();
    assert!(format!("{refusal:#}").contains("audit log"), "{refusal:#}");

    println!("devices and reads are served, and the refused change was not made");
    let options = node
        .fleet
        .trust()
        .unwrap()
        .options(node.fleet.mqtt_address(1), &device);
    let client = Client::connect(options).await.unwrap();
    let topic = device.topic(&[]);
    let sent = client
        .publish(&topic, b"still here", QoS::AtLeastOnce)
        .await;
    sent.unwrap().await.unwrap();
    let missing = node.owner.authorized(Method::GET, "/devices/late").send();
    assert_eq!(missing.await.unwrap().status(), StatusCode::NOT_FOUND);

    println!("the pipe is read: all audit lines arrive, and the others are accounted for");
    node.read_log();
    let dropped = until("a line about dropped lines", WAIT_TIMEOUT, async || {
        let lines = node.lines("log lines were dropped");
        lines
            .first()
            .and_then(|line| line["lines"].as_f64())
            .ok_or("none")
    });
    let dropped = dropped.await.unwrap();
    assert!(dropped > 0.0 && dropped <= node.metric("roost_log_lines_dropped_total").await);
    assert_eq!(node.audited(), Vec::from_iter(0..audited));
    node.owner.create_device(&late).await.unwrap();
}

#[tokio::test]
async fn a_node_whose_pipe_is_stuck_exits_and_leaves_its_last_lines_in_the_data_folder() {
    const REQUESTS: usize = 1_000;
    let mut node = PipedNode::start("log-exit").await;
    for number in 0..REQUESTS {
        assert!(node.audited_request(number).await.is_client_error());
    }
    node.stop().await;

    node.read_log().join().unwrap();
    let rest = std::fs::read_to_string(node.fleet.data(1).join("unwritten.log")).unwrap();
    let rest = rest
        .lines()
        .map(|line| serde_json::from_str::<Value>(line).unwrap());
    node.lines.lock().unwrap().extend(rest);
    assert_eq!(node.audited(), Vec::from_iter(0..REQUESTS));
}

#[tokio::test]
async fn repeated_lines_are_summed_up_and_each_is_counted_by_the_time_the_node_exits() {
    const REQUESTS: u64 = 1_600;
    let mut node = PipedNode::start("log-flood").await;
    let reader = node.read_log();
    let refused = async |request: reqwest::RequestBuilder, status| {
        let response = request.send().await.unwrap();
        assert_eq!(response.status(), status);
        response.bytes().await.unwrap();
    };
    let flood = (0..REQUESTS).map(|number| {
        let request = node
            .owner
            .request(Method::GET, &format!("/devices/d{number}"));
        refused(request, StatusCode::UNAUTHORIZED)
    });
    futures::stream::iter(flood)
        .buffer_unordered(4)
        .count()
        .await;
    let other_cause = node.owner.authorized(Method::GET, "/devices/other");
    refused(other_cause, StatusCode::NOT_FOUND).await;
    let suppressed = node.metric("roost_log_lines_suppressed_total").await as u64;
    node.stop().await;
    reader.join().unwrap();

    let mut written = node.lines("request refused");
    let summaries = node.lines("repeated lines");
    assert_eq!(written.pop().unwrap()["path"], "/devices/other");
    assert!(
        written.len() >= 1_000 && suppressed > 0,
        "{}",
        written.len()
    );
    assert_eq!(written.len() as u64 + suppressed, REQUESTS);
    let counted = summaries.iter().map(|line| line["count"].as_u64().unwrap());
    assert_eq!(counted.sum::<u64>(), suppressed);
    let summary = summaries[0]["message"].as_str().unwrap();
    assert!(
        summary.contains("request refused") && summary.contains("code=401"),
        "{summary}"
    );
    assert_eq!(node.lines("stopped").len(), 1);
}

#[tokio::test]
async fn every_listener_warns_of_a_protocol_error() {
    run_scenarios("protocol_errors.py", "it-protocol-errors", "127.0.42.41").await;
}
