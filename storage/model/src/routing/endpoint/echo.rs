//! Masks secrets that a server echoes in its response, possibly escaped.

use crate::routing::secret::MASK;

/// Shorter secrets are not masked: they would too often match by chance.
const MIN_SECRET_BYTES: usize = 4;
/// The number of nested escapings that are recognized. It is two because a proxy may re-escape its upstream's response
/// as JSON or HTML.
const MAX_ESCAPE_LAYERS: usize = 2;
/// The length of the longest escape: `\ud83d\udd11` with each byte escaped again.
const MAX_ESCAPE_BYTES: usize = 36;
/// The characters with which an escape begins.
const ESCAPE_STARTS: &str = "%\\&+ ";

/// Masks `secret` in plain form and under URL, JSON or HTML escaping, including nested escaping. If `text` was
/// truncated (ends with `…`), also masks a prefix of the secret at its end.
pub(super) fn mask(text: &str, secret: &str) -> String {
    if secret.len() < MIN_SECRET_BYTES {
        return text.to_owned();
    }
    // Mask exact matches first, because a secret may contain text that looks like an escape.
    let text = text.replace(secret, MASK);
    let mut masked = String::new();
    let mut rest = text.as_str();
    while let Some(first) = rest.chars().next() {
        let may_begin = secret.starts_with(first) || ESCAPE_STARTS.contains(first);
        let layers = (1..=MAX_ESCAPE_LAYERS).filter(|_| may_begin);
        let echoes = layers.filter_map(|layers| strip_echo(rest, secret, layers));
        if let Some(remaining) = echoes.min_by_key(|remaining| remaining.len()) {
            masked.push_str(MASK);
            rest = remaining;
        } else {
            masked.push(first);
            rest = &rest[first.len_utf8()..];
        }
    }
    masked
}

fn strip_echo<'t>(mut text: &'t str, secret: &str, layers: usize) -> Option<&'t str> {
    for (matched_bytes, expected) in secret.char_indices() {
        let Some(rest) = strip_character(text, expected, layers) else {
            let truncated = text.strip_suffix('…')?;
            let may_be_escape = truncated.len() < MAX_ESCAPE_BYTES && !truncated.contains(' ');
            return (matched_bytes >= MIN_SECRET_BYTES && may_be_escape).then_some("…");
        };
        text = rest;
    }
    Some(text)
}

/// Strips `expected` from the start of `text`, allowing up to `layers` levels of escaping.
fn strip_character(text: &str, expected: char, layers: usize) -> Option<&str> {
    let Some(inner) = layers.checked_sub(1) else {
        return text.strip_prefix(expected);
    };
    let named: &[&str] = match expected {
        ' ' => &["+"],
        // Servers decode `+` in a query string as a space.
        '+' => &[" "],
        '/' => &[r"\/"],
        '\\' => &[r"\\"],
        '"' => &[r#"\""#, "&quot;"],
        '\'' => &[r"\'", "&apos;"],
        '&' => &["&amp;"],
        '<' => &["&lt;"],
        '>' => &["&gt;"],
        _ => &[],
    };
    let mut bytes = [0; 4];
    let mut units = [0; 2];
    let bytes = expected.encode_utf8(&mut bytes).bytes().map(u16::from);
    let units = expected.encode_utf16(&mut units).iter().copied();
    (named.iter().find_map(|name| strip_word(text, name, inner)))
        .or_else(|| strip_hex(text, "%", 2, bytes, inner))
        .or_else(|| strip_hex(text, r"\u", 4, units, inner))
        .or_else(|| strip_reference(text, expected, inner))
        .or_else(|| text.strip_prefix(expected))
}

fn strip_word<'t>(text: &'t str, word: &str, layers: usize) -> Option<&'t str> {
    word.chars().try_fold(text, |text, expected| {
        strip_character(text, expected, layers)
    })
}

fn strip_hex<'t>(
    text: &'t str,
    prefix: &str,
    digits: usize,
    mut expected: impl Iterator<Item = u16>,
    layers: usize,
) -> Option<&'t str> {
    expected.try_fold(text, |text, expected| {
        let (hex, rest) = strip_word(text, prefix, layers)?.split_at_checked(digits)?;
        (u16::from_str_radix(hex, 16) == Ok(expected)).then_some(rest)
    })
}

/// Strips an HTML character reference such as `&#43;` or `&#x2B;`.
fn strip_reference(text: &str, expected: char, layers: usize) -> Option<&str> {
    let text = strip_word(text, "&#", layers)?;
    let (number, rest) = text.split_at(text.find(|c: char| !c.is_ascii_alphanumeric())?);
    let number = match number.strip_prefix(['x', 'X']) {
        Some(hex) => u32::from_str_radix(hex, 16),
        None => number.parse(),
    };
    strip_word(rest, ";", layers).filter(|_| number == Ok(expected.into()))
}

#[cfg(test)]
mod tests {
    use super::*;

    const SECRET: &str = "a/b+ \"ü\"&🔑=";
    const ECHOES: [&str; 6] = [
        SECRET,
        "a%2Fb%2B%20%22%C3%BC%22%26%F0%9F%94%91%3D",
        "a%2fb%2b+%22%c3%bc%22%26%f0%9f%94%91%3d",
        r#"a/b+ \"ü\"&🔑="#,
        r#"a\/b\u002B \"\u00fc\"\u0026\ud83d\udd11\u003d"#,
        "a&#x2F;b&#43; &quot;ü&#34;&amp;🔑&#61;",
    ];
    /// The secret decoded as a query string, or escaped twice.
    const INDIRECT_ECHOES: [&str; 6] = [
        "a/b  \"ü\"&🔑=",
        "a%252Fb%252B%2520%2522%25C3%25BC%2522%2526%25F0%259F%2594%2591%253D",
        r#"a\\\/b+ \\\"\\u00fc\\\"&\\ud83d\\udd11="#,
        r"a/b+ \u0026quot;ü\u0026#34;\u0026amp;🔑=",
        "a&amp;#x2F;b+ &amp;quot;ü&amp;#34;&amp;amp;🔑=",
        "a%26%2347%3Bb%2B%20%5C%22%C3%BC%5C%22%26%F0%9F%94%91%3D",
    ];

    #[test]
    fn a_secret_is_masked_under_every_escaping() {
        for echo in ECHOES.into_iter().chain(INDIRECT_ECHOES) {
            let text = format!("key a{echo} is not {echo}.");
            assert_eq!(mask(&text, SECRET), "key a**** is not ****.");
        }
        assert_eq!(mask(r"1%25\\ 1%2525%5C%5C", r"1%25\\"), "**** ****");
    }

    #[test]
    fn a_secret_prefix_is_masked_in_a_truncated_response() {
        // Pair each echo with the encoded length of its first four characters, used if it has no space or quote.
        let echoes = ECHOES.map(|echo| (echo, 8)).into_iter();
        for (echo, prefix_len) in echoes.chain(INDIRECT_ECHOES.map(|echo| (echo, 16))) {
            let cuts = echo.char_indices().map(|(at, _)| at);
            for cut in cuts.filter(|at| *at >= echo.find([' ', '"']).unwrap_or(prefix_len).max(4)) {
                let text = format!("key {}…", &echo[..cut]);
                assert_eq!(mask(&text, SECRET), "key ****…", "{text}");
            }
        }
    }

    #[test]
    fn similar_text_is_not_masked() {
        let texts = [
            "user postgres",
            "postgres may not log in here…",
            "100% &#; \\u",
            "po…",
        ];
        for text in texts {
            assert_eq!(mask(text, "postgres123"), text);
        }
        assert_eq!(mask("a bad key", "bad"), "a bad key");
    }
}
