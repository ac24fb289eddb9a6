//! The encoding of requests and responses.
//!
//! ```text
//! to a node:   [version][tags][fields]
//! to a leader: [version][0][partition][tags][fields]
//! answer:      [version][answer's tags][value], or [version][11][refusal]
//! ```

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use bytes::Bytes;
use roost_cluster::{Reply, rpc};
use roost_model::{CodecError, codec};

use super::Call;
use super::error::Refused;
use super::reply::ReplyPort;
use super::request::{Address, Answer, Request};

const VERSION: u8 = 1;
/// The tag of a refusal; no answer may begin with it.
const REFUSAL: u8 = 11;
/// The transport's refusal code for bytes that were not understood.
const MALFORMED: u16 = 20;

/// A tag among a request's fields. It distinguishes requests that have the same tags in the request table.
#[derive(Debug, Clone, Copy)]
pub(crate) struct InnerTag<const TAG: u8>;

/// A decoded request with its address.
pub(super) struct Addressed<R: Request>(R::Address, R);

struct TaggedResponse<R: Request>(R::Answer);

/// Bytes that are written without a length.
struct Tags(&'static [u8]);

pub(crate) fn encode_versioned<T: Encode>(value: &T) -> Bytes {
    codec::encode(VERSION, value).into()
}

pub(crate) fn decode_versioned<T: Decode<()>>(bytes: &[u8]) -> Result<T, CodecError> {
    codec::decode(VERSION, bytes).map(|(_, value)| value)
}

pub(crate) fn encode_request<R: Request>(address: R::Address, request: &R) -> Bytes {
    encode_versioned(&(
        Tags(<R::Address as Address>::TAGS),
        address,
        Tags(R::TAGS),
        request,
    ))
}

/// Returns whether the bytes begin with the address and tags of `R`.
pub(crate) fn has_tags_of<R: Request>(bytes: &[u8]) -> bool {
    let tags = bytes.get(1..).and_then(R::Address::skip);
    tags.is_some_and(|tags| tags.starts_with(R::TAGS))
}

/// Decodes a request of type `R`. Returns `None` if the bytes are malformed or encode another request.
pub(super) fn decode_request<R: Request>(bytes: &[u8]) -> Option<Addressed<R>> {
    if !has_tags_of::<R>(bytes) {
        return None;
    }
    decode_versioned(bytes).ok()
}

pub(super) fn refuse_unknown(bytes: &[u8], reply: Reply) {
    let head = bytes.get(..5).unwrap_or(bytes);
    let message = format!("the request that begins with {head:?} is unknown or malformed");
    reply(Err(rpc::Refused::new(MALFORMED, message)));
}

pub(super) fn encode_response<R: Request>(response: &Answer<R>) -> Bytes {
    match response {
        Ok(response) => encode_versioned(&(Tags(R::ANSWER_TAGS), response)),
        Err(refused) => encode_versioned(&(REFUSAL, refused)),
    }
}

/// Decodes a response or refusal. Anything else becomes [`Refused::Unknown`].
pub(crate) fn decode_response<R: Request>(bytes: &[u8]) -> Answer<R> {
    let decoded = if bytes.get(1) == Some(&REFUSAL) {
        decode_versioned::<(u8, Refused)>(bytes).map(|(_, refused)| Err(refused))
    } else {
        decode_versioned::<TaggedResponse<R>>(bytes).map(|response| Ok(response.0))
    };
    decoded.unwrap_or(Err(Refused::Unknown))
}

fn expect_tags<D: Decoder>(decoder: &mut D, tags: &[u8]) -> Result<(), DecodeError> {
    for tag in tags {
        if u8::decode(decoder)? != *tag {
            return Err(DecodeError::Other("unexpected message tag"));
        }
    }
    Ok(())
}

impl<R: Request> Addressed<R> {
    /// Builds a call whose response is encoded and sent to `reply`.
    pub(super) fn with_reply(self, reply: Reply) -> Call {
        let port = ReplyPort::new(move |response| reply(Ok(encode_response::<R>(&response))));
        self.1.into_call(self.0, port)
    }
}

impl<R: Request> Decode<()> for Addressed<R> {
    fn decode<D: Decoder<Context = ()>>(decoder: &mut D) -> Result<Self, DecodeError> {
        expect_tags(decoder, <R::Address as Address>::TAGS)?;
        let address = Decode::decode(decoder)?;
        expect_tags(decoder, R::TAGS)?;
        Ok(Addressed(address, R::decode(decoder)?))
    }
}

impl<R: Request> Decode<()> for TaggedResponse<R> {
    fn decode<D: Decoder<Context = ()>>(decoder: &mut D) -> Result<Self, DecodeError> {
        expect_tags(decoder, R::ANSWER_TAGS)?;
        Decode::decode(decoder).map(TaggedResponse)
    }
}

impl Encode for Tags {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.0.iter().try_for_each(|tag| tag.encode(encoder))
    }
}

impl<const TAG: u8> Encode for InnerTag<TAG> {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        TAG.encode(encoder)
    }
}

impl<C, const TAG: u8> Decode<C> for InnerTag<TAG> {
    fn decode<D: Decoder<Context = C>>(decoder: &mut D) -> Result<Self, DecodeError> {
        expect_tags(decoder, &[TAG]).map(|()| InnerTag)
    }
}

impl<'de, C, const TAG: u8> bincode::BorrowDecode<'de, C> for InnerTag<TAG> {
    fn borrow_decode<D: bincode::de::BorrowDecoder<'de, Context = C>>(
        decoder: &mut D,
    ) -> Result<Self, DecodeError> {
        Decode::decode(decoder)
    }
}
