//! Inspects the start of a connection: the preface of a tunnelled connection, a load balancer's PROXY header, or a
//! client's first bytes.

use std::convert::Infallible;
use std::io::ErrorKind;
use std::net::SocketAddr;

use ntex::codec::Decoder;
use ntex::io::Io;
use ntex::util::{BytesMut, Either};
use roost_edge::tunnel::{Preface, PrefaceError};
use roost_edge::{Arrival, ArrivalError, InvalidHeader, ProxyConfig};

/// Consumes the preface line and the certificates that follow it.
#[derive(Debug)]
pub(crate) struct PrefaceCodec;

impl Decoder for PrefaceCodec {
    type Item = Preface;
    type Error = PrefaceError;

    fn decode(&self, source: &mut BytesMut) -> Result<Option<Preface>, PrefaceError> {
        let Some((preface, consumed)) = Preface::parse(source)? else {
            return Ok(None);
        };
        drop(source.split_to(consumed));
        Ok(Some(preface))
    }
}

/// Detects an MQTT 3.1 CONNECT, which ntex-mqtt would close without a CONNACK. Consumes no input.
#[derive(Debug)]
pub(crate) struct OldProtocolCodec;

impl Decoder for OldProtocolCodec {
    type Item = bool;
    type Error = Infallible;

    fn decode(&self, source: &mut BytesMut) -> Result<Option<bool>, Infallible> {
        const NAME: &[u8] = b"\0\x06MQIsdp";
        let [first, rest @ ..] = &source[..] else {
            return Ok(None);
        };
        // The remaining length has up to four bytes.
        let continued = rest
            .iter()
            .take(3)
            .take_while(|byte| **byte >= 0x80)
            .count();
        let name = rest.get(continued + 1..).unwrap_or_default();
        let may_be_old = *first == 0x10
            && rest
                .first()
                .is_none_or(|length| usize::from(*length) >= NAME.len())
            && name.iter().zip(NAME).all(|(given, old)| given == old);
        Ok((!may_be_old || name.len() >= NAME.len()).then_some(may_be_old))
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
        let mut bytes = BytesMut::from(&preface("[::1]:5000", None)[..]);
        bytes.extend_from_slice(b"\x10\x00");
        let decoded = PrefaceCodec.decode(&mut bytes).unwrap().unwrap();
        assert_eq!(&*decoded.peer, "[::1]:5000");
        assert_eq!(&bytes[..], b"\x10\x00");
    }
}
