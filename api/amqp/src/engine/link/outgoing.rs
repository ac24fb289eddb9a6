//! A delivery to the client.

use bytes::Bytes;

use crate::codec::SequenceNo;
use crate::codec::performative::Transfer;
use crate::engine::id::LinkId;
use crate::engine::output::Output;

/// A message for the client. Its encoded sections can be shared by many consumers, and are copied only into the output
/// buffer.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Outgoing {
    /// The delivery tag, or `None` to generate one. The C# and Java SDKs require 16 bytes.
    pub tag: Option<[u8; 16]>,
    /// An opaque value that is returned with each disposition.
    pub token: u64,
    /// The message format code, which is zero for an ordinary message.
    pub message_format: u32,
    /// Whether to send the delivery settled. Applies only in the `mixed` settle mode.
    pub settled: bool,
    /// Sections for this consumer alone, in front of `payload`; may be empty.
    pub head: Bytes,
    /// The other sections.
    pub payload: Bytes,
}

impl Outgoing {
    /// Creates an unsettled message in the default format.
    pub fn new(payload: Bytes) -> Outgoing {
        Outgoing {
            payload,
            ..Outgoing::default()
        }
    }

    /// Returns the message size in bytes.
    pub fn size(&self) -> usize {
        self.head.len() + self.payload.len()
    }
}

/// A delivery that is not fully written yet.
#[derive(Debug)]
pub(in crate::engine) struct Waiting {
    /// The delivery id, assigned when the first frame is written.
    pub(in crate::engine) id: SequenceNo,
    pub(super) started: bool,
    frames: u32,
    tag: [u8; 16],
    pub(in crate::engine) token: u64,
    message_format: u32,
    pub(in crate::engine) settled: bool,
    /// Whether the engine waits for the client's outcome.
    pub(in crate::engine) tracked: bool,
    head: Bytes,
    payload: Bytes,
}

impl Waiting {
    pub(super) fn new(outgoing: Outgoing, tag: [u8; 16], settled: bool, tracked: bool) -> Waiting {
        Waiting {
            id: SequenceNo(0),
            started: false,
            frames: 0,
            tag: outgoing.tag.unwrap_or(tag),
            token: outgoing.token,
            message_format: outgoing.message_format,
            settled,
            tracked,
            head: outgoing.head,
            payload: outgoing.payload,
        }
    }

    /// Returns `true` if no frame of this delivery has been written yet.
    pub(in crate::engine) fn is_new(&self) -> bool {
        self.frames == 0
    }

    /// Writes one frame and returns `true` if it was the last. Every frame repeats all delivery fields, because some
    /// clients read them from the last one.
    pub(in crate::engine) fn write(&mut self, link: LinkId, output: &mut Output) -> bool {
        self.frames += 1;
        let mut transfer = Transfer {
            handle: link.handle,
            delivery_id: Some(self.id),
            delivery_tag: Some(Bytes::copy_from_slice(&self.tag)),
            message_format: Some(self.message_format),
            settled: Some(self.settled),
            more: false,
            rcv_settle_mode: None,
            state: None,
            resume: false,
            aborted: false,
            batchable: false,
        };
        output.transfer(
            link.channel,
            &mut transfer,
            &mut self.head,
            &mut self.payload,
        )
    }
}
