//! Checks that arbitrary input is either refused or decoded as an offered request, within the fuzzer's memory limit.

#![no_main]

#[expect(dead_code, reason = "only the server reads the requests")]
#[path = "../../src/request.rs"]
mod request;

use bytes::Bytes;
use libfuzzer_sys::fuzz_target;
use request::{Request, decode, is_offered};

fuzz_target!(|input: &[u8]| {
    if let Ok((header, request)) = decode(Bytes::copy_from_slice(input)) {
        assert!(matches!(request, Request::ApiVersions) || is_offered(header.api, header.version));
    }
});
