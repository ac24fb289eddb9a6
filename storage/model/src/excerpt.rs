//! Bounds the length of a text that is quoted, logged or stored.

/// Returns the longest prefix of `text` that has at most `max_bytes` bytes.
pub fn shorten(text: &str, max_bytes: usize) -> &str {
    &text[..text.floor_char_boundary(max_bytes)]
}

/// Like [`shorten`], but appends an ellipsis if anything was removed.
pub fn abbreviate(text: &str, max_bytes: usize) -> String {
    let ellipsis = if text.len() > max_bytes { "…" } else { "" };
    [shorten(text, max_bytes), ellipsis].concat()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_text_is_cut_between_characters() {
        for (max_bytes, short, abbreviated) in [
            (0, "", "…"),
            (2, "K", "K…"),
            (3, "Kö", "Kö…"),
            (5, "Köln", "Köln"),
            (99, "Köln", "Köln"),
        ] {
            assert_eq!(shorten("Köln", max_bytes), short);
            assert_eq!(abbreviate("Köln", max_bytes), abbreviated);
        }
    }
}
