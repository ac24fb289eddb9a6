//! Devices whose TLS library has a small buffer.

use std::io::{Read as _, Write as _};
use std::process::{Command, Stdio};

use reqwest::Method;
use serde_json::json;

use crate::fixture::{Publish, TestDevice, node, owner};

#[tokio::test]
async fn a_twin_is_sent_in_short_tls_records_on_request() {
    let device = TestDevice::create("short-records").await;
    let desired = json!({"properties": {"desired": {"text": "x".repeat(2000)}}});
    let patch = owner(0).authorized(Method::PATCH, "/twins/short-records");
    let patch = patch
        .header("Content-Type", "application/json")
        .body(desired.to_string());
    assert_eq!(patch.send().await.unwrap().status(), 200);

    let trace = std::env::temp_dir().join(format!("roost-records-{}", std::process::id()));
    let mut client = Command::new("timeout")
        .args([
            "60",
            "openssl",
            "s_client",
            "-quiet",
            "-no_ign_eof",
            "-nocommands",
            "-tls1_2",
            "-maxfraglen",
            "512",
        ])
        .args([
            "-connect",
            &node(0).mqtt_address().to_string(),
            "-msg",
            "-msgfile",
        ])
        .arg(&trace)
        .stdin(Stdio::piped())
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let packets = [
        device.connect_packet().bytes(),
        b"\x82\x17\0\x07\0\x12$iothub/twin/res/#\0".to_vec(),
        Publish::new("$iothub/twin/GET/?$rid=1", "").bytes(),
    ];
    client
        .stdin
        .as_mut()
        .unwrap()
        .write_all(&packets.concat())
        .unwrap();
    let mut responses = [0; 2000];
    client
        .stdout
        .as_mut()
        .unwrap()
        .read_exact(&mut responses)
        .unwrap();
    assert!(responses.ends_with(&[b'x'; 1500]));
    // `wait` closes standard input first.
    client.wait().unwrap();

    // A record's header follows its title, as five bytes in hex.
    let text = std::fs::read_to_string(&trace).unwrap();
    std::fs::remove_file(trace).unwrap();
    let lines = Vec::from_iter(text.lines());
    let headers = lines
        .windows(2)
        .filter(|pair| pair[0].starts_with("<<<") && pair[0].contains("RecordHeader"));
    let lengths =
        headers.map(|pair| usize::from_str_radix(&pair[1].replace(' ', "")[6..], 16).unwrap());
    // AES-GCM adds a nonce and a tag.
    let longest = lengths.max().unwrap();
    assert!((512..=512 + 24).contains(&longest), "{longest}");
}
