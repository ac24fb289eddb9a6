//! Cleans up values that were pasted from a terminal, a dialog, a table or a configuration file.

/// Quote pairs to strip, including the typographic ones that editors substitute.
const QUOTES: [(char, char); 7] = [
    ('"', '"'),
    ('\'', '\''),
    ('`', '`'),
    ('“', '”'),
    ('„', '“'),
    ('‘', '’'),
    ('«', '»'),
];

/// Strips white space, invisible characters and enclosing quotes from both ends of a pasted value. Its inside
/// is unchanged.
///
/// ```
/// # use roost_model::text::tidy;
/// assert_eq!(tidy("\u{200e} \"HostName=hub.example\"\r\n"), "HostName=hub.example");
/// ```
pub fn tidy(text: &str) -> &str {
    let mut value = text.trim_matches(is_blank);
    while let Some(inner) = QUOTES
        .iter()
        .find_map(|(open, close)| value.strip_prefix(*open)?.strip_suffix(*close))
    {
        value = inner.trim_matches(is_blank);
    }
    value
}

/// Returns whether a character is whitespace, a control or zero-width (direction mark, BOM, joiner, soft hyphen).
pub fn is_blank(character: char) -> bool {
    character.is_whitespace()
        || character.is_control()
        || matches!(
            character,
            '\u{ad}' | '\u{180e}' | '\u{200b}'..='\u{200f}' | '\u{202a}'..='\u{202e}'
                | '\u{2060}'..='\u{206f}' | '\u{feff}'
        )
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn surrounding_quotes_and_whitespace_are_stripped() {
        for pasted in [
            "a=b;c",
            " a=b;c\r\n",
            "\"a=b;c\"",
            "' a=b;c '",
            "“a=b;c”",
            "\u{200e}a=b;c\u{200b}",
            "\u{feff}\"a=b;c\"\0",
            "\"'a=b;c'\"",
            "\u{a0}a=b;c\u{a0}",
        ] {
            assert_eq!(tidy(pasted), "a=b;c", "{pasted:?}");
        }
    }

    #[test]
    fn the_inside_of_a_value_is_unchanged() {
        for value in ["a \"b\" c", "\"a", "a'", "\"", "a\u{200e}b", ""] {
            assert_eq!(tidy(value), value);
        }
        assert_eq!(tidy("\"\""), "");
    }
}
