//! Pins the bytes between nodes.
//!
//! `samples.txt` has one paragraph for each sample: the server and the retry rule, then the request
//! and its answer, each in hexadecimal and as the decoded value. Nodes of the previous release send
//! and expect these bytes, so they never change. A new request adds a paragraph.

use std::any::type_name;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

use roost_model::PartitionId;

use super::Call;
use super::encoding::{decode_request, decode_response, encode_request, encode_response};
use super::error::Refused;
use super::registry::ReadStatistics;
use super::reply::ReplyPort;
use super::request::{Request, Route};
use super::stream::StreamPurpose;

const SAMPLES: &str = include_str!("samples.txt");

/// Round-trips a sample's request and response, and regenerates its paragraph.
struct Replay {
    response: Vec<u8>,
    paragraph: OnceLock<String>,
}

impl<R: Request, S> Route<R, S> for Replay {
    fn route(&self, address: R::Address, request: R, _: ReplyPort<R::Answer>) {
        let server = type_name::<S>().rsplit("::").next().unwrap();
        let retry = if request.may_repeat() {
            "repeated"
        } else {
            "once"
        };
        let response = decode_response::<R>(&self.response);
        let sent = hex::encode(encode_request(address, &request));
        let answered = hex::encode(encode_response::<R>(&response));
        let paragraph = format!("{server} {retry}\n{sent} {request:?}\n{answered} {response:?}");
        self.paragraph.set(paragraph).unwrap();
    }
}

fn word(paragraph: &str, line: usize, index: usize) -> &str {
    let line = paragraph.lines().nth(line).unwrap();
    line.split(' ').nth(index).unwrap()
}

fn bytes_of(paragraph: &str, line: usize) -> Vec<u8> {
    hex::decode(word(paragraph, line, 0)).unwrap()
}

fn samples() -> impl Iterator<Item = &'static str> {
    SAMPLES.trim_end().split("\n\n")
}

#[test]
fn requests_and_answers_keep_their_bytes_servers_and_retry_rules() {
    let replay = |sample| {
        let call = Call::decode(&bytes_of(sample, 1), Box::new(drop)).expect(sample);
        let replay = Replay {
            response: bytes_of(sample, 2),
            paragraph: OnceLock::new(),
        };
        call.dispatch(&replay);
        replay
            .paragraph
            .into_inner()
            .filter(|found| found != sample)
    };
    let changed: Vec<_> = samples().filter_map(replay).collect();
    assert!(
        changed.is_empty(),
        "these samples have changed:\n\n{}\n",
        changed.join("\n\n")
    );
}

#[test]
fn every_request_has_a_sample() {
    let sampled: BTreeSet<_> = samples()
        .filter_map(|sample| word(sample, 1, 1).split('(').next())
        .collect();
    assert_eq!(sampled, Call::NAMES.iter().copied().collect());
}

#[test]
fn a_truncated_extended_or_newer_request_is_refused() {
    for sample in samples() {
        let bytes = bytes_of(sample, 1);
        let cut = (0..bytes.len()).map(|end| bytes[..end].to_vec());
        for wrong in cut.chain([[&bytes[..], &[0]].concat(), [&[2], &bytes[1..]].concat()]) {
            let is_refused = Arc::new(OnceLock::new());
            let seen = Arc::clone(&is_refused);
            let call = Call::decode(
                &wrong,
                Box::new(move |response| seen.set(response.is_err()).unwrap()),
            );
            assert!(call.is_none(), "{}", hex::encode(&wrong));
            assert_eq!(is_refused.get(), Some(&true));
        }
    }
}

#[test]
fn request_tags_are_recognized_after_a_partition_id_of_any_encoded_length() {
    for partition in [0, 250, 251, u16::MAX].map(PartitionId) {
        let bytes = encode_request(partition, &ReadStatistics);
        assert!(decode_request::<ReadStatistics>(&bytes).is_some());
    }
}

#[test]
fn the_answer_to_another_request_leaves_the_outcome_unknown() {
    assert!(decode_response::<ReadStatistics>(&[1, 5, 0, 0, 0, 0, 0]).is_ok());
    assert_eq!(
        decode_response::<ReadStatistics>(&[1, 6, 0, 0, 0, 0, 0]),
        Err(Refused::Unknown)
    );
}

#[test]
fn stream_headers_keep_their_bytes() {
    let after = "d/m".parse().ok();
    for (purpose, header) in [
        (StreamPurpose::Append, &b"\x03\0"[..]),
        (StreamPurpose::Export { after: None }, b"\x03\0\x01"),
        (StreamPurpose::Export { after }, b"\x03\0\x01d/m"),
        (
            StreamPurpose::Tunnel {
                slot: 7,
                peer: "p".into(),
            },
            b"\x03\0\x02\x07\0\0\0\0\0\0\0p",
        ),
    ] {
        assert_eq!(purpose.header(PartitionId(3)), header);
        assert_eq!(
            StreamPurpose::from_header(header),
            Some((PartitionId(3), purpose))
        );
    }
    for malformed in [&b"\x03"[..], b"\x03\0\x02", b"\x03\0\x01\xff"] {
        assert_eq!(StreamPurpose::from_header(malformed), None);
    }
}
