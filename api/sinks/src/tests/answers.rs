//! Servers whose responses are too long or too deep, come from an older protocol, or fail midway.

use std::time::Duration;

use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::net::TcpListener;

use super::*;

/// A server that sends `greeting`, and then `filler` for as long as it is read. Returns its address.
async fn server(greeting: Vec<u8>, filler: &'static [u8]) -> String {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = listener.local_addr().unwrap().to_string();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (mut from, mut to) = stream.into_split();
            let greeting = greeting.clone();
            tokio::spawn(async move {
                // Only a NATS server sends before the client does.
                if !greeting.starts_with(b"INFO") {
                    from.read_u8().await?;
                }
                tokio::spawn(
                    async move { tokio::io::copy(&mut from, &mut tokio::io::sink()).await },
                );
                to.write_all(&greeting).await?;
                while !filler.is_empty() {
                    to.write_all(&filler.repeat(4096)).await?;
                }
                std::future::pending::<std::io::Result<()>>().await
            });
        }
    });
    address
}

/// Returns a SASL frame with `depth` nested lists.
fn nested_frame(depth: usize) -> Vec<u8> {
    let mut frame = (9 * depth as u32 + 9).to_be_bytes().to_vec();
    frame.extend([2, 1, 0, 0]);
    for inner in (0..depth as u32).rev() {
        frame.push(0xD0);
        frame.extend((9 * inner + 5).to_be_bytes());
        frame.extend(1u32.to_be_bytes());
    }
    [b"AMQP\x03\x01\x00\x00", &frame[..], &[0x40]].concat()
}

#[tokio::test]
async fn an_unbounded_response_fails_the_endpoint_with_a_reason() {
    use EndpointType::*;
    let endless = |status| {
        format!("HTTP/1.1 {status} X\r\ncontent-length: 999999999999\r\n\r\n").into_bytes()
    };
    let cases: [(_, _, Vec<u8>, &[u8], _); 10] = [
        (
            Amqp,
            "amqp://@",
            nested_frame(1000),
            b"",
            "cannot be decoded",
        ),
        (
            Amqp,
            "amqp://@",
            nested_frame(20_000),
            b"",
            "a frame of 180009 bytes",
        ),
        (
            Postgresql,
            "postgres://@?sslmode=disable",
            b"E\x7f\0\0\0".into(),
            b"x",
            "exceeds 1048576 bytes",
        ),
        (
            Nats,
            "nats://@",
            b"INFO ".into(),
            b"x",
            "exceeds 65536 bytes",
        ),
        (
            Nats,
            "nats://@",
            b"INFO {}\r\nMSG a 1 999999999\r\n".into(),
            b"x",
            "exceeds 65536 bytes",
        ),
        (
            Nats,
            "nats://@",
            b"INFO {}\r\n".into(),
            b"+OK\r\n",
            "exceeds 1048576 bytes",
        ),
        (
            Mqtt,
            "mqtt://@",
            b"\x20\xff\xff\xff\x7f".into(),
            b"x",
            "exceeds 65536 bytes",
        ),
        (Http, "http://@", endless(500), b"x", "HTTP 500"),
        (
            Influxdb,
            "http://@/api/v2",
            endless(200),
            b"x",
            "not the expected response to a write",
        ),
        (
            Objects,
            "s3://b",
            endless(500),
            b"x",
            "500 Internal Server Error",
        ),
    ];
    let sinks = Sinks::new(RoutingConfig::default());
    for (kind, url, greeting, filler, cause) in cases {
        let address = server(greeting, filler).await;
        let mut fields = json!({"url": url.replace('@', &address), "serviceUrl": format!("http://{address}"), "username": "u", "password": "p"});
        for field in ["address", "topic", "subject", "table"] {
            fields[field] = json!("a");
        }
        let failure = failure_of(&sinks, &destination(kind, fields), None).await;
        assert!(
            failure.reason.contains(cause) && failure.reason.len() < 20_000,
            "{kind:?}: {:.300}",
            failure.reason
        );
    }
}

#[tokio::test]
async fn the_sink_falls_back_to_mqtt_3_1_1() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!(
        "mqtt://{}?client_id=hub-{{partition}}",
        listener.local_addr().unwrap()
    );
    let broker = async {
        let mut packets = Vec::new();
        for responses in [
            &[b"\x20\x02\0\x01"][..],
            &[b"\x20\x02\0\0", b"\x40\x02\0\x01"],
        ] {
            let (mut stream, _) = listener.accept().await.unwrap();
            for response in responses {
                let mut packet = vec![0; usize::from(stream.read_u16().await.unwrap() & 0x7F)];
                stream.read_exact(&mut packet).await.unwrap();
                stream.write_all(*response).await.unwrap();
                packets.push(packet);
            }
        }
        packets
    };
    let hub = async {
        let sinks = Sinks::new(RoutingConfig::default());
        let to = destination(EndpointType::Mqtt, json!({"url": url, "topic": "t"}));
        let mut sink = sinks.connect(&to, None).await.unwrap();
        sink.send(&[message("d", &[], "1")], Timestamp(0))
            .await
            .unwrap()
    };
    let (packets, verdicts) = tokio::join!(broker, hub);
    assert_eq!(verdicts, [Verdict::Accepted]);
    assert_eq!(
        packets,
        [
            &b"\0\x04MQTT\x05\x02\0\x78\0\0\x05hub-0"[..],
            b"\0\x04MQTT\x04\x02\0\x78\0\x05hub-0",
            b"\0\x01t\0\x011"
        ]
    );
}

const INITIATED: &str =
    "<InitiateMultipartUploadResult><UploadId>7</UploadId></InitiateMultipartUploadResult>";

/// Runs `write` on the file `name` in a bucket, which expects requests with these methods, and answers with these
/// statuses and bodies.
async fn with_bucket<T>(
    name: &str,
    exchanges: &[(&str, u16, &str)],
    write: impl AsyncFnOnce(Box<dyn Sink>) -> T,
) -> T {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let service = format!("http://{}", listener.local_addr().unwrap());
    let store = async {
        for (method, status, body) in exchanges {
            let mut stream = BufReader::new(listener.accept().await.unwrap().0);
            let mut head = String::new();
            while stream.read_line(&mut head).await.unwrap() > 2 {}
            assert!(head.starts_with(method), "{head}");
            let length = head
                .lines()
                .find_map(|line| line.strip_prefix("content-length: "));
            stream
                .read_exact(&mut vec![
                    0;
                    length.map_or(0, |length| length.parse().unwrap())
                ])
                .await
                .unwrap();
            let response = format!(
                "HTTP/1.1 {status} X\r\netag: e\r\nconnection: close\r\ncontent-length: {}\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(response.as_bytes()).await.unwrap();
        }
    };
    let hub = async {
        let fields =
            json!({"url": "s3://b", "serviceUrl": service, "username": "u", "password": "p"});
        let sinks = Sinks::new(RoutingConfig::default());
        let mut to = destination(EndpointType::Objects, fields);
        to.file_name = name.to_owned();
        write(sinks.connect(&to, None).await.unwrap()).await
    };
    let both = tokio::time::timeout(Duration::from_secs(60), async { tokio::join!(store, hub) });
    both.await.unwrap().1
}

async fn write_two_parts(sink: &mut dyn Sink) {
    let page = vec![message("d", &[], &"x".repeat(200_000)); 50];
    sink.send(&page, Timestamp(0)).await.unwrap();
}

#[tokio::test]
async fn a_failed_part_is_retried_and_a_dropped_upload_is_aborted() {
    let exchanges = [
        ("POST", 200, INITIATED),
        ("PUT", 503, ""),
        ("PUT", 200, ""),
        ("DELETE", 204, ""),
    ];
    with_bucket("a.json", &exchanges, async |mut sink| {
        write_two_parts(&mut *sink).await
    })
    .await;
}

#[tokio::test]
async fn an_upload_fails_if_its_completion_has_status_200_and_an_error() {
    let error = "<Error><Code>NoSuchUpload</Code><Message>gone</Message></Error>";
    let exchanges = [
        ("POST", 200, INITIATED),
        ("PUT", 200, ""),
        ("PUT", 200, ""),
        ("HEAD", 404, ""),
        ("POST", 200, error),
    ];
    let finished = with_bucket("a.json", &exchanges, async |mut sink| {
        write_two_parts(&mut *sink).await;
        sink.finish().await
    });
    finished.await.unwrap_err();
}

#[tokio::test]
async fn without_read_access_a_file_counts_as_stored_only_if_the_store_says_that_it_exists() {
    let write = async |name: &str, exchanges: &[(&str, u16, &str)]| {
        let finished = with_bucket(name, exchanges, async |mut sink| {
            sink.send(&[message("d", &[], "1")], Timestamp(0))
                .await
                .unwrap();
            let finished = sink.finish().await;
            finished.map_err(|error| (error.reason, sink.other_name().map(str::to_owned)))
        });
        finished.await
    };
    let denied = ("HEAD", 403, "");
    let taken = [denied, ("PUT", 412, ""), denied];
    let with_digest = write("a.json", &taken).await.unwrap_err().1.unwrap();
    write(&with_digest, &taken).await.unwrap();
    let error = |code| format!("<Error><Code>{code}</Code><Message>m</Message></Error>");
    write(
        &with_digest,
        &[denied, ("PUT", 409, &error("BlobAlreadyExists")), denied],
    )
    .await
    .unwrap();
    let conflict = write(
        &with_digest,
        &[denied, ("PUT", 409, &error("OperationAborted"))],
    )
    .await;
    assert_eq!(conflict, Err(("OperationAborted: m".to_owned(), None)));
}

#[tokio::test]
async fn the_error_explains_that_the_server_has_no_tls() {
    let address = server(b"HTTP/1.1 400 Bad Request\r\n\r\n".to_vec(), b"").await;
    let sinks = Sinks::new(RoutingConfig::default());
    for (kind, scheme) in [(EndpointType::Http, "https"), (EndpointType::Mqtt, "mqtts")] {
        let to = destination(
            kind,
            json!({"url": format!("{scheme}://{address}"), "topic": "t"}),
        );
        let SinkError { reason, cause, .. } = failure_of(&sinks, &to, None).await;
        assert_eq!(cause, Some(Cause::TlsHandshake), "{reason}");
        assert!(reason.contains("does not speak TLS"), "{reason}");
    }
}
