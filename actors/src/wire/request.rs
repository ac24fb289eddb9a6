//! The traits that tie a request to its answer, its retry rule and its server.

use std::fmt::Debug;

use bincode::{Decode, Encode};
use roost_model::{Level, PartitionId};

use super::Call;
use super::error::Refused;
use super::reply::ReplyPort;

/// A request between nodes. Its row in the table of [`crate::wire`] implements this trait.
pub trait Request: Encode + Decode<()> + Debug + Clone + Send + Sync + 'static {
    type Answer: Encode + Decode<()> + Debug + Send + 'static;
    type Server: Server;
    type Address: Address;
    const RETRY: Retry<Self>;
    /// The first cluster level that supports the request.
    const LEVEL: Level = Level::FLOOR;
    const TAGS: &'static [u8];
    const ANSWER_TAGS: &'static [u8];

    fn into_call(self, address: Self::Address, reply: ReplyPort<Self::Answer>) -> Call;

    /// Whether this request may be sent again after an attempt with an unknown outcome.
    fn may_repeat(&self) -> bool {
        match Self::RETRY {
            Retry::Always => true,
            Retry::IfNotStarted => false,
            Retry::If(is_idempotent) => is_idempotent(self),
        }
    }
}

/// The answer to a request, or its refusal.
pub type Answer<R> = Result<<R as Request>::Answer, Refused>;

/// When a request that got no answer may be sent again.
#[derive(Debug)]
pub enum Retry<R> {
    /// The request is idempotent.
    Always,
    /// Only when the receiver has certainly not begun it.
    IfNotStarted,
    /// Like `Always` if the function returns `true` for the request, and like `IfNotStarted` otherwise.
    If(fn(&R) -> bool),
}

/// The part of a node that serves a request.
pub trait Server {
    type Address: Address;
}

/// Any node, on the task that receives the request.
#[derive(Debug)]
pub enum AtNode {}
/// A partition's leader, in a task of its own and without an actor. The request may write.
#[derive(Debug)]
pub enum AtLeader {}
/// The partition actor at the partition's leader.
#[derive(Debug)]
pub enum AtPartitionActor {}
/// A device's actor at the partition's leader.
#[derive(Debug)]
pub enum AtDeviceActor {}

impl Server for AtNode {
    type Address = ();
}

impl Server for AtLeader {
    type Address = PartitionId;
}

impl Server for AtPartitionActor {
    type Address = PartitionId;
}

impl Server for AtDeviceActor {
    type Address = PartitionId;
}

/// The receiver within a node: a partition, or `()` for the node itself.
pub trait Address: Encode + Decode<()> + Copy + Send {
    /// The tags before the address.
    const TAGS: &'static [u8];

    /// Returns the bytes after the leading address, or `None` if that address is of another kind.
    fn skip(bytes: &[u8]) -> Option<&[u8]>;
}

impl Address for () {
    const TAGS: &'static [u8] = &[];

    fn skip(bytes: &[u8]) -> Option<&[u8]> {
        Some(bytes)
    }
}

impl Address for PartitionId {
    const TAGS: &'static [u8] = &[0];

    fn skip(bytes: &[u8]) -> Option<&[u8]> {
        // The partition is a varint: one byte if below 251, otherwise the marker 251 and two bytes.
        match bytes {
            [0, 251, _, _, rest @ ..] | [0, _, rest @ ..] => Some(rest),
            _ => None,
        }
    }
}

/// Routes a request to its server `S`, without blocking. [`Call::dispatch`] needs it for every row
/// of the table, so a request that nothing serves does not compile.
pub(crate) trait Route<R: Request, S> {
    fn route(&self, address: R::Address, request: R, reply: ReplyPort<R::Answer>);
}

/// Implements [`Request`] for each row, and defines `Call`.
macro_rules! requests {
    ($($module:ident {
        $($name:ident $tags:tt -> $answer_tags:tt $response:ty, $server:ident, $retry:expr
            $(, $level:expr)?;)*
    })*) => {
        /// Any request with the port for its answer.
        pub(crate) enum Call {
            $($($name(
                <request::$server as request::Server>::Address,
                Box<$module::$name>,
                reply::ReplyPort<$response>,
            ),)*)*
        }

        impl Call {
            #[cfg(test)]
            const NAMES: &[&str] = &[$($(stringify!($name),)*)*];

            /// Decodes the call of another node. Bytes that match no row are refused on `reply`.
            pub(crate) fn decode(bytes: &[u8], reply: roost_cluster::Reply) -> Option<Call> {
                $($(if let Some(addressed) = encoding::decode_request::<$module::$name>(bytes) {
                    return Some(addressed.with_reply(reply));
                })*)*
                encoding::refuse_unknown(bytes, reply);
                None
            }

            pub(crate) fn dispatch<T>(self, router: &T)
            where
                $($(T: request::Route<$module::$name, request::$server>,)*)*
            {
                match self {
                    $($(Call::$name(address, request, reply) => {
                        <T as request::Route<$module::$name, request::$server>>::route(
                            router, address, *request, reply,
                        );
                    })*)*
                }
            }
        }

        $($(impl request::Request for $module::$name {
            type Answer = $response;
            type Server = request::$server;
            type Address = <request::$server as request::Server>::Address;
            const RETRY: request::Retry<Self> = $retry;
            $(const LEVEL: roost_model::Level = $level;)?
            const TAGS: &'static [u8] = &$tags;
            const ANSWER_TAGS: &'static [u8] = &$answer_tags;

            fn into_call(self, address: Self::Address, reply: reply::ReplyPort<$response>) -> Call {
                Call::$name(address, Box::new(self), reply)
            }
        })*)*
    };
}

pub(super) use requests;
