//! The certificate chain that a peer presented.

use rustls_pki_types::CertificateDer;
use thiserror::Error;

use super::facts::parse;
use crate::codec;
use crate::limits::{ISSUED_SERIAL_BYTES, MAX_CHAIN_BYTES, MAX_CHAIN_CERTIFICATES};

/// The layout version of stored intermediate certificates.
const INTERMEDIATES_VERSION: u8 = 1;

/// Why certificates cannot be a chain.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Error)]
pub enum InvalidChain {
    #[error("there is no certificate")]
    Empty,
    #[error("a chain has at most {MAX_CHAIN_CERTIFICATES} certificates, this one has {0}")]
    TooMany(usize),
    #[error("a chain has at most {MAX_CHAIN_BYTES} bytes, this one has {0}")]
    TooLarge(usize),
}

/// DER certificates from the TLS handshake: the leaf, then unvalidated intermediates. TLS has proven only possession of
/// the leaf's key.
#[derive(Clone, PartialEq, Eq, bincode::Encode)]
pub struct CertificateChain(Vec<Vec<u8>>);

impl CertificateChain {
    /// Copies the certificates of a connection.
    ///
    /// If they exceed the limits, and the leaf has a serial number of the hub's format, only the leaf is kept. IoT Edge
    /// appends the chains of all issuing CAs, which are not needed because each is a trust anchor.
    pub fn new<'a>(
        certificates: impl IntoIterator<Item = &'a CertificateDer<'a>>,
    ) -> Result<Self, InvalidChain> {
        let mut certificates = certificates.into_iter().peekable();
        let leaf = *certificates.peek().ok_or(InvalidChain::Empty)?;
        Self::from_der(certificates.map(|der| der.to_vec()).collect()).or_else(|error| match parse(
            leaf,
        ) {
            Ok(parsed) if parsed.raw_serial().len() == ISSUED_SERIAL_BYTES => {
                Self::from_der(vec![leaf.to_vec()])
            }
            _ => Err(error),
        })
    }

    /// Creates a chain from DER certificates. The peer's own certificate must come first.
    pub fn from_der(certificates: Vec<Vec<u8>>) -> Result<Self, InvalidChain> {
        let bytes = certificates.iter().map(Vec::len).sum();
        if certificates.is_empty() {
            Err(InvalidChain::Empty)
        } else if certificates.len() > MAX_CHAIN_CERTIFICATES {
            Err(InvalidChain::TooMany(certificates.len()))
        } else if bytes > MAX_CHAIN_BYTES {
            Err(InvalidChain::TooLarge(bytes))
        } else {
            Ok(Self(certificates))
        }
    }

    /// Returns the peer's own certificate.
    pub fn leaf(&self) -> &[u8] {
        // A chain is never empty.
        self.0.first().map_or(&[], Vec::as_slice)
    }

    /// Returns the certificates that the peer sent after the leaf.
    pub fn intermediates(&self) -> impl Iterator<Item = &[u8]> {
        self.0.iter().skip(1).map(Vec::as_slice)
    }

    /// Encodes the intermediates for storage. Returns `None` if there are none.
    pub fn encode_intermediates(&self) -> Option<Vec<u8>> {
        let intermediates: Vec<&[u8]> = self.intermediates().collect();
        (!intermediates.is_empty()).then(|| codec::encode(INTERMEDIATES_VERSION, &intermediates))
    }

    /// Returns this chain with the [encoded intermediates](Self::encode_intermediates) that it lacks. They are
    /// untrusted, like those that the peer sent.
    ///
    /// Returns `None` if it lacks none, if they cannot be decoded, or if the result would exceed the limits of a chain.
    pub fn with_intermediates(&self, encoded: &[u8]) -> Option<Self> {
        let (_, mut missing) =
            codec::decode::<Vec<Vec<u8>>>(INTERMEDIATES_VERSION, encoded).ok()?;
        missing.retain(|certificate| !self.0.contains(certificate));
        if missing.is_empty() {
            return None;
        }
        Self::from_der(self.0.iter().cloned().chain(missing).collect()).ok()
    }
}

impl std::fmt::Debug for CertificateChain {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let sizes: Vec<_> = self.0.iter().map(Vec::len).collect();
        f.debug_tuple("CertificateChain").field(&sizes).finish()
    }
}

impl<Context> bincode::Decode<Context> for CertificateChain {
    fn decode<D: bincode::de::Decoder<Context = Context>>(
        decoder: &mut D,
    ) -> Result<Self, bincode::error::DecodeError> {
        let certificates = <Vec<Vec<u8>> as bincode::Decode<Context>>::decode(decoder)?;
        Self::from_der(certificates)
            .map_err(|error| bincode::error::DecodeError::OtherString(error.to_string()))
    }
}

bincode::impl_borrow_decode!(CertificateChain);

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_intermediates_complete_a_chain_within_its_limits() {
        let chain = |ids: &[u8]| {
            CertificateChain::from_der(ids.iter().map(|id| vec![*id]).collect()).unwrap()
        };
        assert_eq!(chain(&[7]).encode_intermediates(), None);
        let stored = chain(&[7, 8, 9]).encode_intermediates().unwrap();
        assert_eq!(stored, [1, 2, 1, 8, 1, 9]);
        assert_eq!(
            chain(&[6]).with_intermediates(&stored),
            Some(chain(&[6, 8, 9]))
        );
        assert_eq!(
            chain(&[7, 9]).with_intermediates(&stored),
            Some(chain(&[7, 9, 8]))
        );
        assert_eq!(chain(&[7, 9, 8]).with_intermediates(&stored), None);
        assert_eq!(
            chain(&[7; MAX_CHAIN_CERTIFICATES]).with_intermediates(&stored),
            None
        );
    }

    #[test]
    fn a_chain_has_one_to_ten_certificates() {
        let chain_of = |count| CertificateChain::from_der(vec![vec![0; 4]; count]);
        assert_eq!(chain_of(0), Err(InvalidChain::Empty));
        assert!(chain_of(1).is_ok() && chain_of(MAX_CHAIN_CERTIFICATES).is_ok());
        let over_limit = MAX_CHAIN_CERTIFICATES + 1;
        assert_eq!(chain_of(over_limit), Err(InvalidChain::TooMany(over_limit)));
    }

    #[test]
    fn the_chain_size_limit_is_enforced() {
        let chain_of = |bytes| CertificateChain::from_der(vec![vec![0; bytes - 1], vec![0]]);
        assert!(chain_of(MAX_CHAIN_BYTES).is_ok());
        let over_limit = MAX_CHAIN_BYTES + 1;
        assert_eq!(
            chain_of(over_limit),
            Err(InvalidChain::TooLarge(over_limit))
        );
    }

    #[test]
    fn a_chain_round_trips_and_an_empty_one_is_refused() {
        let chain = CertificateChain::from_der(vec![vec![1, 2], vec![3]]).unwrap();
        let bytes = codec::encode(1, &chain);
        assert_eq!(bytes, [1, 2, 2, 1, 2, 1, 3]);
        assert_eq!(codec::decode(1, &bytes), Ok((1, chain)));
        assert!(codec::decode::<CertificateChain>(1, &[1, 0]).is_err());
    }
}
