//! Reads a message's body as text, in the encoding that it declares.

use std::borrow::Cow;

/// The encodings in which conditions read a body; UTF-16 and UTF-32 are little-endian.
#[derive(Debug, Clone, Copy)]
pub(crate) enum TextEncoding {
    Utf8,
    Utf16,
    Utf32,
}

/// Returns the body's encoding if these properties declare it as JSON.
pub(crate) fn declared_encoding(
    content_type: Option<&str>,
    encoding: Option<&str>,
) -> Option<TextEncoding> {
    let is_json = media_type(content_type?).eq_ignore_ascii_case("application/json");
    encoding_of(content_type, encoding).filter(|_| is_json)
}

/// Returns a content type without its parameters.
pub(super) fn media_type(content_type: &str) -> &str {
    content_type.split(';').next().unwrap_or_default().trim()
}

/// Returns the content encoding, or else the content type's `charset`, the form that IoT Hub's MQTT guide prescribes.
pub(super) fn encoding_of(
    content_type: Option<&str>,
    encoding: Option<&str>,
) -> Option<TextEncoding> {
    let charset = || {
        let mut parameters = content_type?
            .split(';')
            .filter_map(|parameter| parameter.split_once('='));
        let (_, value) =
            parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))?;
        Some(value.trim().trim_matches('"'))
    };
    let given = encoding.map(str::trim).filter(|name| !name.is_empty());
    let given = given.or_else(charset)?;
    let known = [
        (["utf-8", "utf8"], TextEncoding::Utf8),
        (["utf-16", "utf16"], TextEncoding::Utf16),
        (["utf-32", "utf32"], TextEncoding::Utf32),
    ];
    known.into_iter().find_map(|(names, encoding)| {
        let is_named = names.iter().any(|name| name.eq_ignore_ascii_case(given));
        is_named.then_some(encoding)
    })
}

/// Removes a byte order mark, and the zeros that end a C string.
pub(crate) fn trim(text: &str) -> &str {
    text.trim_start_matches('\u{feff}').trim_end_matches('\0')
}

/// Returns the UTF-16 units that JSON text writes as `\uXXXX`, each with the offset of its backslash.
pub fn escaped_units(json: &str) -> impl Iterator<Item = (usize, u16)> {
    let mut next = 0;
    json.match_indices('\\').filter_map(move |(at, _)| {
        if at < next {
            return None;
        }
        next = at + 2;
        let digits = json.get(at + 1..at + 6)?.strip_prefix('u')?;
        Some((at, u16::from_str_radix(digits, 16).ok()?))
    })
}

/// Replaces each escape of half a surrogate pair in JSON text by `\ufffd`. Such escapes occur in strings that were
/// truncated inside an emoji. Borrows the text if nothing is replaced.
pub fn replace_lone_surrogates(json: &str) -> Cow<'_, str> {
    let mut repaired = Cow::Borrowed(json);
    let mut units = escaped_units(json).peekable();
    while let Some((at, unit)) = units.next() {
        let is_lone = match unit {
            0xD800..0xDC00 => units
                .next_if(|&(next, low)| next == at + 6 && (0xDC00..0xE000).contains(&low))
                .is_none(),
            0xDC00..0xE000 => true,
            _ => false,
        };
        if is_lone {
            repaired.to_mut().replace_range(at..at + 6, r"\ufffd");
        }
    }
    repaired
}

impl TextEncoding {
    /// Like [`Self::decode`], but replaces invalid UTF-8 and UTF-16 sequences by U+FFFD.
    pub(crate) fn decode_lossy(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        if let Some(text) = self.decode(bytes) {
            return Some(text);
        }
        let text = match (self, bytes.as_chunks::<2>()) {
            (Self::Utf8, _) => String::from_utf8_lossy(bytes).into_owned(),
            (Self::Utf16, (units, [])) => {
                let units: Vec<u16> = units.iter().copied().map(u16::from_le_bytes).collect();
                String::from_utf16_lossy(&units)
            }
            _ => return None,
        };
        Some(trim(&text).to_owned().into())
    }

    /// Decodes and [trims](trim) a body.
    pub(crate) fn decode(self, bytes: &[u8]) -> Option<Cow<'_, str>> {
        let wide: String = match (self, bytes.as_chunks(), bytes.as_chunks()) {
            (Self::Utf8, ..) => return Some(trim(str::from_utf8(bytes).ok()?).into()),
            (Self::Utf16, (units, []), _) => {
                let units = units.iter().copied().map(u16::from_le_bytes);
                char::decode_utf16(units).collect::<Result<_, _>>().ok()?
            }
            (Self::Utf32, _, (units, [])) => {
                let units = units.iter().copied().map(u32::from_le_bytes);
                units.map(char::from_u32).collect::<Option<_>>()?
            }
            _ => return None,
        };
        Some(trim(&wide).to_owned().into())
    }
}
