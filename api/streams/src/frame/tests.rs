use super::*;

/// A frame as a client sends it.
pub(crate) fn masked(first: u8, payload: &[u8]) -> Vec<u8> {
    let mut frame = BytesMut::new();
    let mask = [0x11, 0x22, 0x44, 0x88];
    put_header(&mut frame, first, payload.len());
    frame[1] |= 0x80;
    frame.put_slice(&mask);
    frame.extend(payload.iter().zip(mask.iter().cycle()).map(|(a, b)| a ^ b));
    frame.to_vec()
}

fn unmasked(first: u8, payload: &[u8]) -> Vec<u8> {
    let mut frame = BytesMut::new();
    put_header(&mut frame, first, payload.len());
    [&frame[..], payload].concat()
}

/// Decodes `input` in chunks of `step` bytes. Returns the data frames, their payload size, and the control frames.
fn decode_all(input: &[u8], step: usize) -> Result<(Vec<u8>, u32, Vec<Decoded>), Violation> {
    let mut decoder = Decoder::default();
    let mut found = (Vec::new(), 0, Vec::new());
    for piece in input.chunks(step) {
        decoder.buffer().extend_from_slice(piece);
        while let Some(item) = decoder.decode()? {
            let Decoded::Frames(message) = &item else {
                found.2.push(item);
                continue;
            };
            assert!(message.len() <= MAX_HEADER_BYTES + MAX_FRAGMENT_BYTES + TRAILER_BYTES);
            let Message::Frames {
                frames,
                payload_bytes,
            } = Message::decode(Ok(message))
            else {
                panic!("not frames");
            };
            found.0.extend_from_slice(&frames);
            found.1 += payload_bytes;
        }
    }
    Ok(found)
}

#[test]
fn frames_keep_their_type_and_boundaries_however_they_arrive() {
    let long: Vec<u8> = (0..MAX_FRAGMENT_BYTES).map(|at| (at % 251) as u8).collect();
    let data: [(u8, &[u8]); 6] = [
        (FIN | BINARY, b""),
        (FIN | BINARY, &long),
        (FIN | TEXT, "gr\u{fc}n".as_bytes()),
        (TEXT, b"a"),
        (CONTINUATION, &long[..300]),
        (FIN | CONTINUATION, b""),
    ];
    let mut input = Vec::from_iter(data.map(|(first, payload)| masked(first, payload)));
    input.insert(4, masked(FIN | PING, b"hi"));
    input.push(masked(FIN | CLOSE, b"\x0f\xa0bye"));
    let frames = data.map(|(first, payload)| unmasked(first, payload));
    for step in [1, 7, 1000, READ_BYTES] {
        let (relayed, payload_bytes, control) = decode_all(&input.concat(), step).unwrap();
        assert!(relayed == frames.concat(), "{step}");
        assert_eq!(payload_bytes, 65_536 + 5 + 1 + 300);
        let close = Decoded::Close(4000, "bye".to_owned());
        assert_eq!(control, [Decoded::Ping("hi".into()), close]);
    }
}

#[test]
fn a_long_frame_is_relayed_in_fragments() {
    let long: Vec<u8> = (0..150_000).map(|at| (at % 251) as u8).collect();
    let (relayed, ..) = decode_all(&masked(FIN | BINARY, &long), 999).unwrap();
    let kinds = [BINARY, CONTINUATION, FIN | CONTINUATION].into_iter();
    let fragments = kinds.zip(long.chunks(MAX_FRAGMENT_BYTES));
    let expected = fragments.flat_map(|(first, payload)| unmasked(first, payload));
    assert!(relayed == Vec::from_iter(expected));
}

#[test]
fn a_protocol_violation_reports_its_cause() {
    let interleaved = [masked(TEXT, b"a"), masked(FIN | TEXT, b"b")].concat();
    for (input, violation) in [
        (b"GET / HTTP/1.1".to_vec(), "reserved bit"),
        (unmasked(FIN | BINARY, b"a"), "not masked"),
        (masked(FIN | CONTINUATION, b"a"), "unexpected continuation"),
        (interleaved, "incomplete"),
        (masked(PING, b""), "control frame"),
        (masked(FIN | PING, &[0; 126]), "control frame"),
        (masked(FIN | 3, b""), "opcode"),
        (masked(FIN | CLOSE, b"\x03"), "code is incomplete"),
        (masked(FIN | CLOSE, b"\x03\xee"), "code is reserved"),
        (masked(FIN | CLOSE, b"\x03\xe8\xff"), "UTF-8"),
    ] {
        let found = decode_all(&input, 100).unwrap_err();
        assert!(found.contains(violation), "{found}");
    }
}

#[test]
fn a_long_close_reason_is_cut_between_characters() {
    let frame = close_frame(NORMAL, &"\u{fc}".repeat(100));
    assert_eq!(str::from_utf8(&frame[4..]).unwrap().len(), 122);
}
