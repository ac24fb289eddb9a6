//! The feed as OpenTelemetry logs, at a receiver of the test's own.

use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{TcpListener, TcpStream};
use std::sync::{Arc, Mutex};

use roost_harness::until;
use serde_json::{Value, json};

use super::attach;
use crate::fixture::{TestCluster, WAIT_TIMEOUT};

/// The head and the body of a request.
fn read_request(socket: &TcpStream) -> (String, Value) {
    let mut reader = BufReader::new(socket);
    let mut head = String::new();
    while reader.read_line(&mut head).unwrap() > 2 {}
    let length = head
        .lines()
        .find_map(|line| line.strip_prefix("content-length: "));
    let mut body = vec![0; length.unwrap().parse().unwrap()];
    reader.read_exact(&mut body).unwrap();
    (head, serde_json::from_slice(&body).unwrap())
}

#[tokio::test]
async fn an_initially_busy_collector_gets_each_record_once() {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let endpoint = format!("http://{}", listener.local_addr().unwrap());
    let received = Arc::new(Mutex::new(Vec::new()));
    let requests = Arc::clone(&received);
    std::thread::spawn(move || {
        for (number, socket) in listener.incoming().enumerate() {
            let mut socket = socket.unwrap();
            let request = read_request(&socket);
            let status = if number == 0 { "503 Busy" } else { "200 OK" };
            if number > 0 {
                requests.lock().unwrap().push(request);
            }
            let body = match number {
                1 => r#"{"partialSuccess":{"rejectedLogRecords":"1"}}"#,
                _ => "{}",
            };
            let head = format!(
                "Retry-After: 1\r\nConnection: close\r\nContent-Length: {}",
                body.len()
            );
            write!(socket, "HTTP/1.1 {status}\r\n{head}\r\n\r\n{body}").unwrap();
        }
    });
    let settings = [
        ("OTLP__ENDPOINT", endpoint.as_str()),
        ("OTLP__HEADERS__AUTHORIZATION", "Bearer t0ken"),
    ];
    let hub = TestCluster::start("monitor-otlp", 1, &settings).await;
    let _connection = attach(&hub, 1, &hub.device("lamp").await);

    let records = until("the records", WAIT_TIMEOUT, async || {
        let requests = received.lock().unwrap();
        let lists = requests
            .iter()
            .map(|(_, body)| &body["resourceLogs"][0]["scopeLogs"][0]["logRecords"]);
        let records: Vec<Value> = lists
            .flat_map(|list| list.as_array().unwrap().clone())
            .collect();
        if records.len() >= 2 {
            Ok(records)
        } else {
            Err(format!("{records:?}"))
        }
    });
    let records = records.await.unwrap();
    let bodies: Vec<_> = records
        .iter()
        .map(|record| &record["body"]["stringValue"])
        .collect();
    assert_eq!(
        bodies,
        [
            "Administrative create device lamp",
            "Connections deviceConnect lamp"
        ]
    );
    let device = json!({"key": "roost.device_id", "value": {"stringValue": "lamp"}});
    assert!(
        records[1]["attributes"]
            .as_array()
            .unwrap()
            .contains(&device)
    );
    let head = received.lock().unwrap()[0].0.clone();
    for expected in [
        "POST /v1/logs ",
        "content-type: application/json",
        "authorization: Bearer t0ken",
    ] {
        assert!(head.contains(expected), "{head}");
    }
    let counted = until("the rejected record", WAIT_TIMEOUT, async || {
        match hub
            .metric("roost_otlp_records_total{result=\"lost\"}")
            .await
        {
            1.0 => Ok(()),
            lost => Err(format!("{lost} are lost")),
        }
    });
    counted.await.unwrap();
}
