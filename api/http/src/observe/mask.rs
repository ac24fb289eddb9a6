//! Removes the tokens of links and uploads from text that is logged.

use percent_encoding::percent_decode_str;
use roost_model::job::LinkToken;

/// The prefixes that precede a token, in lower case. A client that encodes a whole URL puts its query into the path.
const PREFIXES: [&str; 2] = ["d/", "sig="];
/// The minimum length of a word that is masked. Tokens have at least 46 characters, but a slightly truncated token must
/// be masked too, because the rest could be guessed.
const MIN_TOKEN_CHARS: usize = 40;
const MAX_DECODINGS: usize = 4;
/// The upper bound on a real token's expiry, in milliseconds (after the year 10000). An id that merely has the length
/// of a token decodes to a later time.
const MAX_EXPIRY: u64 = 1 << 48;

/// Replaces every token with `***`. Text with a token is returned percent-decoded, and other text is returned
/// unchanged.
pub(crate) fn mask_tokens(text: &str) -> String {
    let mut decoded = text.to_owned();
    for _ in 0..MAX_DECODINGS {
        decoded = percent_decode_str(&decoded)
            .decode_utf8_lossy()
            .into_owned();
    }
    let is_separator = |c: char| !c.is_ascii_alphanumeric() && c != '-' && c != '_';
    let mut masked = String::new();
    let mut follows_prefix = false;
    for piece in decoded.split_inclusive(is_separator) {
        let word = piece.trim_end_matches(is_separator);
        if word.len() >= MIN_TOKEN_CHARS && (follows_prefix || is_link_token(word)) {
            masked.extend(["***", &piece[word.len()..]]);
        } else {
            masked.push_str(piece);
        }
        if !word.is_empty() {
            follows_prefix = PREFIXES
                .iter()
                .any(|prefix| piece.eq_ignore_ascii_case(prefix));
        }
    }
    if masked == decoded {
        text.to_owned()
    } else {
        masked.replace(char::is_control, " ")
    }
}

/// Recognizes a link's token anywhere in a path, for example after a proxy has rewritten the path.
fn is_link_token(word: &str) -> bool {
    word.parse::<LinkToken>()
        .is_ok_and(|token| token.expires_at.0 < MAX_EXPIRY)
}

#[cfg(test)]
mod tests {
    use super::mask_tokens;

    #[test]
    fn a_link_token_is_masked_in_any_path_but_an_equally_long_id_is_not() {
        let link = "/ota/AAAAAAAAAAAABAAAAaK8zlQlAAABor0FRrcAAAAAAAAAAAAAAAAAAAAAAA";
        assert_eq!(mask_tokens(link), "/ota/***");
        let device = format!("/devices/{}", "g".repeat(58));
        assert_eq!(mask_tokens(&device), device);
    }

    #[test]
    fn a_token_is_masked_however_its_url_is_mangled() {
        let token = "Ab-_9".repeat(11);
        for (text, expected) in [
            ("/files/d/TOKEN", "/files/d/***"),
            ("d/TOKEN", "d/***"),
            ("//FILES/D//TOKEN.md5", "//FILES/D//***.md5"),
            ("/files/d%252F%41TOKEN%0A", "/files/d/*** "),
            (
                "/files/cam/a%3Fsr%3Db%26sig%3DTOKEN&sp=rw",
                "/files/cam/a?sr=b&sig=***&sp=rw",
            ),
            ("/files/d/a%20b.txt", "/files/d/a%20b.txt"),
            ("/devices/TOKEN", "/devices/TOKEN"),
        ] {
            assert_eq!(
                mask_tokens(&text.replace("TOKEN", &token)),
                expected.replace("TOKEN", &token)
            );
        }
    }
}
