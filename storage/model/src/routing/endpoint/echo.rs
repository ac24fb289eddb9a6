//! Finds a secret that a server repeats in its answer, however it escapes it.

use crate::routing::secret::MASK;

/// A shorter text is too likely to stand in a message by chance.
const SHORTEST_SECRET: usize = 4;
/// The bytes of `%F0%9F%94%91` and of `\ud83d\udd11`.
const LONGEST_ESCAPE: usize = 12;

/// Masks a secret as it is, and as URLs, JSON and HTML spell it. A text that ends with `…` was cut, and the beginning
/// of the secret is masked there, too.
pub(super) fn mask(text: &str, secret: &str) -> String {
    if secret.len() < SHORTEST_SECRET {
        return text.to_owned();
    }
    // A secret may itself look as if it had escapes.
    let text = text.replace(secret, MASK);
    let (mut masked, mut rest) = (String::new(), text.as_str());
    while let Some(first) = rest.chars().next() {
        if let Some(behind) = strip_echo(rest, secret) {
            masked.push_str(MASK);
            rest = behind;
        } else {
            masked.push(first);
            rest = &rest[first.len_utf8()..];
        }
    }
    masked
}

fn strip_echo<'t>(mut text: &'t str, secret: &str) -> Option<&'t str> {
    for (found, wanted) in secret.char_indices() {
        let Some(rest) = strip_character(text, wanted) else {
            let torn = text.strip_suffix('…')?;
            return (found >= SHORTEST_SECRET && torn.len() < LONGEST_ESCAPE).then_some("…");
        };
        text = rest;
    }
    Some(text)
}

fn strip_character(text: &str, wanted: char) -> Option<&str> {
    let named: &[&str] = match wanted {
        ' ' => &["+"],
        '/' => &[r"\/"],
        '\\' => &[r"\\"],
        '"' => &[r#"\""#, "&quot;"],
        '\'' => &[r"\'", "&apos;"],
        '&' => &["&amp;"],
        '<' => &["&lt;"],
        '>' => &["&gt;"],
        _ => &[],
    };
    let (mut bytes, mut units) = ([0; 4], [0; 2]);
    let bytes = wanted.encode_utf8(&mut bytes).bytes().map(u16::from);
    let units = wanted.encode_utf16(&mut units).iter().copied();
    (named.iter().find_map(|name| text.strip_prefix(name)))
        .or_else(|| strip_hex(text, "%", 2, bytes))
        .or_else(|| strip_hex(text, r"\u", 4, units))
        .or_else(|| strip_reference(text, wanted))
        .or_else(|| text.strip_prefix(wanted))
}

fn strip_hex<'t>(
    text: &'t str,
    mark: &str,
    digits: usize,
    mut wanted: impl Iterator<Item = u16>,
) -> Option<&'t str> {
    wanted.try_fold(text, |text, wanted| {
        let (hex, rest) = text.strip_prefix(mark)?.split_at_checked(digits)?;
        (u16::from_str_radix(hex, 16) == Ok(wanted)).then_some(rest)
    })
}

/// `&#43;` or `&#x2B;`
fn strip_reference(text: &str, wanted: char) -> Option<&str> {
    let (number, rest) = text.strip_prefix("&#")?.split_once(';')?;
    let number = match number.strip_prefix(['x', 'X']) {
        Some(hex) => u32::from_str_radix(hex, 16),
        None => number.parse(),
    };
    (number == Ok(wanted.into())).then_some(rest)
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

    #[test]
    fn a_secret_is_masked_in_every_spelling() {
        for echo in ECHOES {
            let text = format!("key a{echo} is not {echo}.");
            assert_eq!(mask(&text, SECRET), "key a**** is not ****.");
        }
        assert_eq!(mask(r"1%25\\ 1%2525%5C%5C", r"1%25\\"), "**** ****");
    }

    #[test]
    fn the_beginning_of_a_secret_is_masked_wherever_an_answer_was_cut() {
        for echo in ECHOES {
            let cuts = echo.char_indices().map(|(at, _)| at);
            for cut in cuts.filter(|at| *at >= echo.find([' ', '"']).unwrap_or(8)) {
                let text = format!("key {}…", &echo[..cut]);
                assert_eq!(mask(&text, SECRET), "key ****…", "{text}");
            }
        }
    }

    #[test]
    fn what_only_resembles_a_secret_stays() {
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
