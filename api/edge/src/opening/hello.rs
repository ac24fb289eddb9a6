//! Parses the ClientHello fields (RFC 5246 §7.4.1.2, RFC 8446 §4.1.2) that the TLS library does not expose.

use std::ops::{BitOr, RangeInclusive};

/// The capabilities in a ClientHello. Those missing from truncated input are assumed to be supported.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) struct Hello {
    /// Certificate types usable with the cipher suites that client and hub share.
    pub(super) suites: CertificateTypes,
    /// Certificate types usable with the client's signature algorithms.
    pub(super) signatures: CertificateTypes,
    /// The requested maximum plaintext size of a record, in bytes (RFC 6066 §4).
    pub(crate) max_fragment_length: Option<u16>,
    /// Whether the client sent no server name. False for truncated input.
    pub(crate) lacks_server_name: bool,
    /// Certificate types usable with the TLS 1.2 cipher suites that client and hub share.
    pub(super) tls12_suites: CertificateTypes,
    /// Whether the client lists its versions, and TLS 1.2 is among them.
    pub(super) lists_tls12: bool,
    /// Whether the client's newest version precedes TLS 1.2.
    pub(crate) has_old_version: bool,
    /// Whether the client offers AES-CBC, and none of the hub's cipher suites.
    pub(crate) needs_cbc: bool,
}

/// Certificate types that a client supports.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct CertificateTypes {
    pub(crate) rsa: bool,
    pub(crate) ecdsa: bool,
}

const BOTH: CertificateTypes = CertificateTypes {
    rsa: true,
    ecdsa: true,
};
const NONE: CertificateTypes = CertificateTypes {
    rsa: false,
    ecdsa: false,
};
const RSA: CertificateTypes = CertificateTypes {
    rsa: true,
    ecdsa: false,
};
const ECDSA: CertificateTypes = CertificateTypes {
    rsa: false,
    ecdsa: true,
};

/// The extension `server_name`.
const SERVER_NAME: u16 = 0;
/// The extension `max_fragment_length`.
const MAX_FRAGMENT_LENGTH: u16 = 1;
/// The extension `signature_algorithms`.
const SIGNATURE_ALGORITHMS: u16 = 13;
/// The extension `supported_versions`.
const SUPPORTED_VERSIONS: u16 = 43;

const TLS_1_2: u16 = 0x0303;
const TLS_1_3_SUITES: RangeInclusive<u16> = 0x1301..=0x1303;

impl Hello {
    /// Parses a possibly truncated ClientHello record.
    pub(super) fn read(record: &[u8]) -> Hello {
        let mut hello = Hello::default();
        // `None` only means that the input ended.
        let _ = hello.parse_fields(Bytes(record));
        hello
    }

    /// The kinds of certificates that the client supports.
    pub(crate) fn certificates(self) -> CertificateTypes {
        CertificateTypes {
            rsa: self.suites.rsa && self.signatures.rsa,
            ecdsa: self.suites.ecdsa && self.signatures.ecdsa,
        }
    }

    /// Returns whether the client lists TLS 1.2, with cipher suites for either kind of certificate.
    pub(crate) fn can_use_tls12(self) -> bool {
        self.lists_tls12 && self.tls12_suites == BOTH
    }

    fn parse_fields(&mut self, mut bytes: Bytes<'_>) -> Option<()> {
        // Skip the record and handshake headers.
        bytes.take(5 + 4)?;
        self.has_old_version = bytes.read_u16()? < TLS_1_2;
        let _random = bytes.take(32)?;
        let session = bytes.read_u8()?;
        bytes.take(session.into())?;
        let length = bytes.read_u16()?;
        let suites = bytes.take(length.into())?;
        self.suites = u16_values(suites)
            .map(certificates_for_suite)
            .fold(NONE, BitOr::bitor);
        self.needs_cbc = self.suites.is_none() && u16_values(suites).any(is_aes_cbc);
        self.tls12_suites = u16_values(suites)
            .filter(|suite| !TLS_1_3_SUITES.contains(suite))
            .map(certificates_for_suite)
            .fold(NONE, BitOr::bitor);
        let compressions = bytes.read_u8()?;
        bytes.take(compressions.into())?;
        let mut unread = usize::from(bytes.read_u16()?);
        let mut has_server_name = false;
        while unread > 0 {
            let kind = bytes.read_u16()?;
            let length = bytes.read_u16()?;
            let content = bytes.take(length.into())?;
            unread = unread.saturating_sub(4 + content.len());
            if kind == SERVER_NAME {
                has_server_name = true;
            } else if kind == SUPPORTED_VERSIONS {
                self.lists_tls12 = u16_values(content.get(1..)?).any(|version| version == TLS_1_2);
            } else if kind == SIGNATURE_ALGORITHMS {
                let schemes = content.get(2..)?;
                self.signatures = u16_values(schemes)
                    .map(certificates_for_scheme)
                    .fold(NONE, BitOr::bitor);
            } else if let (MAX_FRAGMENT_LENGTH, [code @ 1..=4]) = (kind, content) {
                self.max_fragment_length = Some(256 << code);
            }
        }
        self.lacks_server_name = !has_server_name;
        Some(())
    }
}

fn u16_values(bytes: &[u8]) -> impl Iterator<Item = u16> {
    bytes.as_chunks().0.iter().copied().map(u16::from_be_bytes)
}

/// Returns whether a suite uses AES-CBC (RFC 5246 §A.5, RFC 8422 §6, RFC 5289 §3.1).
fn is_aes_cbc(suite: u16) -> bool {
    matches!(suite, 0x2f..=0x3a | 0x3c..=0x40 | 0x67..=0x6d | 0xc009 | 0xc00a | 0xc013 | 0xc014 | 0xc023..=0xc02a)
}

/// Returns the certificate types for a suite. Only ECDHE with AES-GCM or ChaCha20-Poly1305 is supported. TLS 1.3 suites
/// work with any type.
fn certificates_for_suite(suite: u16) -> CertificateTypes {
    match suite {
        _ if TLS_1_3_SUITES.contains(&suite) => BOTH,
        0xc02b | 0xc02c | 0xcca9 => ECDSA,
        0xc02f | 0xc030 | 0xcca8 => RSA,
        _ => NONE,
    }
}

/// Returns the certificate types for a signature scheme, which must use SHA-256 or stronger (RFC 8446 §4.2.3).
fn certificates_for_scheme(scheme: u16) -> CertificateTypes {
    match scheme {
        0x0401 | 0x0501 | 0x0601 | 0x0804..=0x0806 => RSA,
        0x0403 | 0x0503 => ECDSA,
        _ => NONE,
    }
}

impl CertificateTypes {
    pub(crate) fn is_none(self) -> bool {
        self == NONE
    }
}

impl Default for CertificateTypes {
    fn default() -> CertificateTypes {
        BOTH
    }
}

impl BitOr for CertificateTypes {
    type Output = CertificateTypes;

    fn bitor(self, other: CertificateTypes) -> CertificateTypes {
        CertificateTypes {
            rsa: self.rsa || other.rsa,
            ecdsa: self.ecdsa || other.ecdsa,
        }
    }
}

/// The unread input.
struct Bytes<'a>(&'a [u8]);

impl<'a> Bytes<'a> {
    fn take(&mut self, count: usize) -> Option<&'a [u8]> {
        let (taken, rest) = self.0.split_at_checked(count)?;
        self.0 = rest;
        Some(taken)
    }

    fn read_u8(&mut self) -> Option<u8> {
        self.take(1).map(|byte| byte[0])
    }

    fn read_u16(&mut self) -> Option<u16> {
        self.take(2)
            .map(|pair| u16::from_be_bytes([pair[0], pair[1]]))
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    fn hello(suites: &[u16], schemes: &[u16]) -> Vec<u8> {
        let bytes = |values: &[u16]| -> Vec<u8> {
            let length = u16::try_from(2 * values.len()).unwrap();
            [&[length], values]
                .concat()
                .into_iter()
                .flat_map(u16::to_be_bytes)
                .collect()
        };
        let schemes = bytes(schemes);
        let length = u16::try_from(schemes.len()).unwrap().to_be_bytes();
        let extensions_length = u16::try_from(5 + 4 + schemes.len()).unwrap().to_be_bytes();
        [
            [0x16, 3, 1, 0, 0, 1, 0, 0, 0, 3, 3].as_slice(),
            &[7; 32],
            &[2, 9, 9],
            &bytes(suites),
            &[1, 0],
            &extensions_length,
            // An unrelated extension comes first.
            &[0, 23, 0, 1, 5],
            &[0, 13],
            &length,
            &schemes,
        ]
        .concat()
    }

    #[test]
    fn suites_and_signatures_determine_the_supported_certificates() {
        for (suites, schemes, expected) in [
            (
                [0xc02f, 0xc030].as_slice(),
                [0x0403, 0x0401].as_slice(),
                RSA,
            ),
            (&[0xc02b, 0xc02f], &[0x0401, 0x0804], RSA),
            (&[0xc02b], &[0x0403, 0x0401], ECDSA),
            (&[0x1301, 0xc02f], &[0x0403, 0x0401], BOTH),
            (&[0x1301], &[0x0401], RSA),
            (&[0x002f, 0x0035, 0xc013], &[0x0403, 0x0401], NONE),
            (&[0xc02f], &[0x0201], NONE),
        ] {
            let read = Hello::read(&hello(suites, schemes)).certificates();
            assert_eq!(read, expected, "{suites:x?} {schemes:x?}");
        }
    }

    #[test]
    fn truncated_capabilities_are_assumed_to_be_supported() {
        let record = hello(&[0xc02b, 0xc02f], &[0x0401]);
        assert_eq!(Hello::read(&record[..20]), Hello::default());
        assert_eq!(
            Hello::read(&record[..record.len() - 1]).certificates(),
            BOTH
        );
    }

    proptest! {
        #[test]
        fn any_bytes_are_read_without_a_panic(bytes: Vec<u8>) {
            let _ = Hello::read(&bytes);
        }
    }
}
