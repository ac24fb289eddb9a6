//! Inspects the start of a connection: the preface of a tunnelled connection, a load balancer's PROXY header, or a
//! client's first bytes.

use std::io::ErrorKind;
use std::net::SocketAddr;

use ntex::codec::Decoder;
use ntex::io::Io;
use ntex::util::{BytesMut, Either};
use roost_edge::tunnel::{Preface, PrefaceError};
use roost_edge::{Arrival, ArrivalError, InvalidHeader, ProxyConfig, TlsSuite};

/// Consumes the preface line and the certificates that follow it.
#[derive(Debug)]
pub(crate) struct PrefaceCodec;

impl Decoder for PrefaceCodec {
    type Item = (Preface, Option<TlsSuite>);
    type Error = PrefaceError;

    fn decode(&self, source: &mut BytesMut) -> Result<Option<Self::Item>, PrefaceError> {
        let Some((preface, consumed)) = Preface::parse(source)? else {
            return Ok(None);
        };
        Ok(Some((
            preface,
            Preface::tls_suite(&source.split_to(consumed)),
        )))
    }
}

/// Inspects the first bytes of a connection, and consumes the PROXY header if one is required.
struct ArrivalCodec<'a> {
    proxies: &'a ProxyConfig,
    peer: SocketAddr,
}

impl Decoder for ArrivalCodec<'_> {
    type Item = Arrival;
    type Error = InvalidHeader;

    fn decode(&self, source: &mut BytesMut) -> Result<Option<Arrival>, InvalidHeader> {
        let Some((arrival, header)) = self.proxies.look(self.peer, source)? else {
            return Ok(None);
        };
        drop(source.split_to(header));
        Ok(Some(arrival))
    }
}

/// Waits for the first bytes of a connection from `peer`, leaving TLS data unread.
pub(crate) async fn arrival(
    io: &Io,
    proxies: &ProxyConfig,
    peer: SocketAddr,
) -> Result<Arrival, ArrivalError> {
    match io.recv(&ArrivalCodec { proxies, peer }).await {
        Ok(Some(arrival)) => Ok(arrival),
        Ok(None) => Err(ArrivalError::Gone(ErrorKind::UnexpectedEof.into())),
        Err(Either::Left(error)) => Err(error.into()),
        Err(Either::Right(error)) => Err(error.into()),
    }
}

#[cfg(test)]
mod tests {
    use roost_edge::tunnel::preface;

    use super::*;

    #[test]
    fn only_the_preface_is_consumed() {
        let mut bytes = BytesMut::from(&preface("[::1]:5000", None, None)[..]);
        bytes.extend_from_slice(b"\x10\x00");
        let (decoded, _) = PrefaceCodec.decode(&mut bytes).unwrap().unwrap();
        assert_eq!(&*decoded.peer, "[::1]:5000");
        assert_eq!(&bytes[..], b"\x10\x00");
    }
}
