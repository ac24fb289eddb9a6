//! WebSocket frames (RFC 6455, section 5): validates and unmasks client frames, and re-encodes them as server frames.
//!
//! A frame of more than 64 KiB is relayed in fragments, which preserves its message's type and boundaries (5.4). Memory
//! is therefore bounded without limiting the message size.

use bytes::{Buf as _, BufMut as _, Bytes, BytesMut};
use roost_model::shorten;

use crate::message::{Message, NORMAL, TRAILER_BYTES};

const MAX_FRAGMENT_BYTES: usize = 64 * 1024;
const MAX_HEADER_BYTES: usize = 10;
const MAX_CONTROL_BYTES: usize = 125;
/// The size of one read, which fits a TLS record.
const READ_BYTES: usize = 16 * 1024;

const FIN: u8 = 0x80;
const CONTINUATION: u8 = 0;
const TEXT: u8 = 1;
const BINARY: u8 = 2;
const CLOSE: u8 = 8;
pub(crate) const PING: u8 = 9;
pub(crate) const PONG: u8 = 10;

/// An item decoded from the client's input.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Decoded {
    /// An encoded [`Message::Frames`].
    Frames(Bytes),
    Ping(Bytes),
    Pong,
    Close(u16, String),
}

/// A description of a client's protocol violation.
pub(crate) type Violation = &'static str;

#[derive(Debug, Default)]
pub(crate) struct Decoder {
    input: BytesMut,
    output: BytesMut,
    /// The number of payload bytes that `output` will hold once its last fragment is complete.
    payload_bytes: usize,
    /// The current data frame. Its `length` counts the bytes not yet assigned to a fragment.
    frame: Header,
    /// The number of bytes still needed to complete the last fragment in `output`.
    missing_bytes: usize,
    /// Whether a fragmented message is open.
    in_message: bool,
}

#[derive(Debug, Default, Clone, Copy)]
struct Header {
    is_final: bool,
    opcode: u8,
    length: u64,
    /// The masking key, rotated so that its first byte applies to the next byte of the payload.
    mask: [u8; 4],
    /// The size of the header in bytes.
    size: usize,
}

impl Decoder {
    /// The buffer to read into.
    pub(crate) fn buffer(&mut self) -> &mut BytesMut {
        self.input.reserve(READ_BYTES);
        &mut self.input
    }

    /// Returns the next item, or `None` if more input is needed. Small frames that arrived together are returned
    /// together.
    pub(crate) fn decode(&mut self) -> Result<Option<Decoded>, Violation> {
        loop {
            self.copy_payload();
            if self.missing_bytes > 0 {
                return Ok(None);
            }
            if self.frame.length > 0 {
                if !self.output.is_empty() {
                    return Ok(Some(self.take_frames()));
                }
                self.begin_fragment();
                continue;
            }
            let header = Header::parse(&self.input, self.in_message);
            let is_complete =
                |header: &Header| header.length <= (self.input.len() - header.size) as u64;
            let can_append = self.output.len() < MAX_FRAGMENT_BYTES / 2
                && matches!(&header, Ok(Some(next)) if next.opcode < CLOSE && is_complete(next));
            if !self.output.is_empty() && !can_append {
                return Ok(Some(self.take_frames()));
            }
            match header? {
                Some(header) if header.opcode < CLOSE => {
                    self.input.advance(header.size);
                    self.in_message = !header.is_final;
                    self.frame = header;
                    self.begin_fragment();
                }
                Some(header) if is_complete(&header) => {
                    return self.decode_control(header).map(Some);
                }
                _ => return Ok(None),
            }
        }
    }

    fn begin_fragment(&mut self) {
        let frame = &mut self.frame;
        let length = frame.length.min(MAX_FRAGMENT_BYTES as u64) as usize;
        frame.length -= length as u64;
        let fin = if frame.is_final && frame.length == 0 {
            FIN
        } else {
            0
        };
        self.output
            .reserve(MAX_HEADER_BYTES + length + TRAILER_BYTES);
        put_header(&mut self.output, fin | frame.opcode, length);
        frame.opcode = CONTINUATION;
        self.missing_bytes = length;
        self.payload_bytes += length;
    }

    fn copy_payload(&mut self) {
        let start = self.output.len();
        let count = self.missing_bytes.min(self.input.len());
        self.output.extend_from_slice(&self.input[..count]);
        unmask(&mut self.output[start..], self.frame.mask);
        self.frame.mask.rotate_left(count % 4);
        self.input.advance(count);
        self.missing_bytes -= count;
    }

    fn take_frames(&mut self) -> Decoded {
        let payload_bytes = std::mem::take(&mut self.payload_bytes) as u32;
        let frames = std::mem::take(&mut self.output);
        Decoded::Frames(Message::encode_frames(frames, payload_bytes))
    }

    fn decode_control(&mut self, header: Header) -> Result<Decoded, Violation> {
        let end = header.size + header.length as usize;
        let mut payload = self.input[header.size..end].to_vec();
        self.input.advance(end);
        unmask(&mut payload, header.mask);
        match (header.opcode, &payload[..]) {
            (PING, _) => Ok(Decoded::Ping(payload.into())),
            (PONG, _) => Ok(Decoded::Pong),
            (_, []) => Ok(Decoded::Close(NORMAL, String::new())),
            (_, [high, low, reason @ ..]) => {
                let code = u16::from_be_bytes([*high, *low]);
                if !matches!(code, 1000..=1003 | 1007..=1014 | 3000..=4999) {
                    return Err("its close code is reserved");
                }
                let reason = str::from_utf8(reason).map_err(|_| "its close reason is not UTF-8")?;
                Ok(Decoded::Close(code, reason.to_owned()))
            }
            (_, [_]) => Err("its close code is incomplete"),
        }
    }
}

impl Header {
    fn parse(bytes: &[u8], in_message: bool) -> Result<Option<Header>, Violation> {
        let [first, second, rest @ ..] = bytes else {
            return Ok(None);
        };
        let is_final = first & FIN != 0;
        let opcode = first & 0x0f;
        let short_length = second & 0x7f;
        if first & 0x70 != 0 {
            return Err("a reserved bit is set");
        }
        if second & 0x80 == 0 {
            return Err("it is not masked");
        }
        match opcode {
            CONTINUATION if !in_message => return Err("unexpected continuation frame"),
            TEXT | BINARY if in_message => return Err("the previous message is incomplete"),
            CLOSE | PING | PONG if !is_final || usize::from(short_length) > MAX_CONTROL_BYTES => {
                return Err("a control frame must be one fragment of at most 125 bytes");
            }
            CONTINUATION | TEXT | BINARY | CLOSE | PING | PONG => {}
            _ => return Err("its opcode is unknown"),
        }
        let length_bytes = match short_length {
            126 => 2,
            127 => 8,
            _ => 0,
        };
        let Some((mut length, rest)) = rest.split_at_checked(length_bytes) else {
            return Ok(None);
        };
        Ok(rest.first_chunk().map(|mask| Header {
            is_final,
            opcode,
            length: match length_bytes {
                0 => short_length.into(),
                count => length.get_uint(count),
            },
            mask: *mask,
            size: 2 + length_bytes + 4,
        }))
    }
}

/// Encodes a control frame.
pub(crate) fn control_frame(opcode: u8, payload: &[u8]) -> Bytes {
    let mut frame = BytesMut::new();
    put_header(&mut frame, FIN | opcode, payload.len());
    frame.put_slice(payload);
    frame.freeze()
}

/// Encodes a close frame, truncating the reason to fit.
pub(crate) fn close_frame(code: u16, reason: &str) -> Bytes {
    let reason = shorten(reason, MAX_CONTROL_BYTES - 2);
    control_frame(CLOSE, &[&code.to_be_bytes(), reason.as_bytes()].concat())
}

fn put_header(output: &mut BytesMut, first: u8, length: usize) {
    output.put_u8(first);
    match length {
        0..126 => output.put_u8(length as u8),
        126..=0xffff => {
            output.put_u8(126);
            output.put_u16(length as u16);
        }
        _ => {
            output.put_u8(127);
            output.put_u64(length as u64);
        }
    }
}

fn unmask(payload: &mut [u8], mask: [u8; 4]) {
    let wide = u128::from(u32::from_ne_bytes(mask)) * 0x1_0000_0001_0000_0001_0000_0001;
    let (blocks, rest) = payload.as_chunks_mut::<16>();
    for block in blocks {
        *block = (u128::from_ne_bytes(*block) ^ wide).to_ne_bytes();
    }
    for (byte, mask) in rest.iter_mut().zip(mask.iter().cycle()) {
        *byte ^= mask;
    }
}

#[cfg(test)]
pub(crate) mod tests;
