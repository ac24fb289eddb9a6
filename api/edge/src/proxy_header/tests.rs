use std::net::Ipv6Addr;

use proptest::prelude::*;

use super::*;

const V1_SIGNATURE: &[u8] = SIGNATURES[0];
const V2_SIGNATURE: &[u8] = SIGNATURES[1];

fn version_2(command: u8, family: u8, block: &[u8]) -> Vec<u8> {
    let length = u16::try_from(block.len()).unwrap().to_be_bytes();
    let fixed = [&[command, family], length.as_slice()].concat();
    [V2_SIGNATURE, &fixed, block].concat()
}

/// Parses a header and returns its client. Asserts that it spans all of `bytes` and that each prefix is incomplete.
fn client(bytes: &[u8]) -> Result<Option<SocketAddr>, InvalidHeader> {
    for end in 0..bytes.len() {
        assert_eq!(Header::read(&bytes[..end]), Ok(None), "{end}");
    }
    let input = [bytes, b"\x16\x03\x01"].concat();
    let header = Header::read(&input)?.unwrap();
    assert_eq!(header.length, bytes.len());
    Ok(header.client)
}

#[test]
fn a_text_header_yields_the_client() {
    for (line, expected) in [
        (
            "PROXY TCP4 192.0.2.7 10.0.0.1 50000 8883\r\n",
            Some("192.0.2.7:50000"),
        ),
        (
            "PROXY TCP6 2001:db8::7 fd00::1 1 443\r\n",
            Some("[2001:db8::7]:1"),
        ),
        ("PROXY UNKNOWN\r\n", None),
        ("PROXY UNKNOWN whatever it is\r\n", None),
    ] {
        let expected = expected.map(|client| client.parse().unwrap());
        assert_eq!(client(line.as_bytes()), Ok(expected), "{line}");
    }
}

#[test]
fn malformed_text_headers_are_refused() {
    for line in [
        "PROXY TCP4 192.0.2.7 10.0.0.1 50000\r\n",
        "PROXY TCP4 192.0.2.7 10.0.0.1 50000 8883 1\r\n",
        "PROXY TCP4 192.0.2.7  10.0.0.1 50000 8883\r\n",
        "PROXY TCP4 192.0.2.07 10.0.0.1 50000 8883\r\n",
        "PROXY TCP4 192.0.2.7 10.0.0.1 050000 8883\r\n",
        "PROXY TCP4 192.0.2.7\r\n",
        "PROXY TCP4 192.0.2.7 10.0.0.1 70000 8883\r\n",
        "PROXY TCP4 2001:db8::7 fd00::1 1 443\r\n",
        "PROXY TCP6 192.0.2.7 10.0.0.1 1 443\r\n",
        "PROXY UDP4 192.0.2.7 10.0.0.1 1 443\r\n",
        "PROXY \r\n",
    ] {
        let refused = Header::read(line.as_bytes());
        assert_eq!(refused, Err(InvalidHeader::Malformed), "{line}");
    }
    let overlong = [b"PROXY UNKNOWN ".as_slice(), &[b'x'; 200]].concat();
    assert_eq!(Header::read(&overlong), Err(InvalidHeader::Malformed));
    assert_eq!(Header::read(&overlong[..MAX_LINE - 1]), Ok(None));
}

#[test]
fn a_binary_header_yields_the_client_and_ignores_tlvs() {
    let v4 = [192, 0, 2, 7, 10, 0, 0, 1, 0xc3, 0x50, 0x22, 0xb3];
    let expected = Some("192.0.2.7:50000".parse().unwrap());
    assert_eq!(client(&version_2(0x21, 0x11, &v4)), Ok(expected));
    let with_tlv = [v4.as_slice(), &[4, 0, 1, 0]].concat();
    assert_eq!(client(&version_2(0x21, 0x11, &with_tlv)), Ok(expected));

    let address: Ipv6Addr = "2001:db8::7".parse().unwrap();
    let v6 = [address.octets().as_slice(), &[0; 16], &[0, 1, 1, 187]].concat();
    let expected = Some("[2001:db8::7]:1".parse().unwrap());
    assert_eq!(client(&version_2(0x21, 0x21, &v6)), Ok(expected));
}

#[test]
fn local_and_non_tcp_headers_have_no_client() {
    let v4 = [192, 0, 2, 7, 10, 0, 0, 1, 0xc3, 0x50, 0x22, 0xb3];
    for bytes in [
        version_2(0x20, 0x00, &[]),
        version_2(0x20, 0x11, &v4),
        version_2(0x21, 0x00, &[]),
        version_2(0x21, 0x12, &v4),
        version_2(0x21, 0x31, &[0; 216]),
    ] {
        assert_eq!(client(&bytes), Ok(None), "{bytes:?}");
    }
}

#[test]
fn malformed_binary_headers_are_refused() {
    for (command, family, length) in [
        (0x11, 0x11, 12),
        (0x22, 0x11, 12),
        (0x21, 0x41, 12),
        (0x21, 0x13, 12),
        (0x21, 0x11, 11),
        (0x21, 0x21, 35),
    ] {
        let refused = Header::read(&version_2(command, family, &vec![0; length]));
        assert_eq!(refused, Err(InvalidHeader::Malformed), "{command} {family}");
    }
}

#[test]
fn input_without_a_signature_is_not_a_header() {
    for other in [
        "\u{16}\u{3}\u{1}",
        "GET / HTTP/1.1",
        "PROXYS",
        "\r\n\r\nGET",
    ] {
        let refused = Header::read(other.as_bytes());
        assert_eq!(refused, Err(InvalidHeader::Missing), "{other}");
        assert!(!is_header(other.as_bytes()), "{other}");
    }
    assert!(is_header(b"PROXY TCP4") && is_header(V2_SIGNATURE) && !is_header(b""));
}

proptest! {
    #[test]
    fn any_bytes_are_read_without_a_panic(bytes: Vec<u8>, binary: bool) {
        let start = if binary { V2_SIGNATURE } else { V1_SIGNATURE };
        let _ = Header::read(&bytes);
        let _ = Header::read(&[start, &bytes].concat());
    }
}
