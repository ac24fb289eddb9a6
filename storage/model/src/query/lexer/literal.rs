//! Number and string literals.

use super::{Kind, LexError, Number, continues_word};

/// The number of digits in a `\uXXXX` escape.
const UNICODE_DIGITS: usize = 4;

/// Lexes `12`, `1.5`, `2e9` or `0x1F`. A sign is a separate token.
pub(super) fn number(text: &str) -> Result<(Kind<'static>, usize), LexError> {
    let (number, end) = match text.strip_prefix("0x").or_else(|| text.strip_prefix("0X")) {
        Some(digits) => hexadecimal(digits)?,
        None => decimal(text)?,
    };
    if text[end..].starts_with(continues_word) {
        return Err(LexError::at(end, "a number cannot contain this character"));
    }
    Ok((Kind::Number(number), end))
}

fn hexadecimal(text: &str) -> Result<(Number, usize), LexError> {
    let digits = count(text, |byte| byte.is_ascii_hexdigit());
    let value = u64::from_str_radix(&text[..digits], 16)
        .map_err(|_| LexError::at(2, "1 to 16 hexadecimal digits must follow 0x"))?;
    let number = i64::try_from(value).map_or(Number::Float(value as f64), Number::Int);
    Ok((number, digits + 2))
}

fn decimal(text: &str) -> Result<(Number, usize), LexError> {
    let digits = |from: usize| count(&text[from..], |byte| byte.is_ascii_digit());
    let whole = digits(0);
    let mut end = whole;
    if text[end..].starts_with('.') && digits(end + 1) > 0 {
        end += 1 + digits(end + 1);
    }
    if text[end..].starts_with(['e', 'E']) {
        let sign = usize::from(text[end + 1..].starts_with(['+', '-']));
        let exponent = digits(end + 1 + sign);
        if exponent > 0 {
            end += 1 + sign + exponent;
        }
    }
    if end == whole
        && let Ok(value) = text[..end].parse()
    {
        return Ok((Number::Int(value), end));
    }
    let number = text[..end].parse().ok().and_then(Number::from_f64);
    Ok((
        number.ok_or(LexError::at(0, "this number is too large"))?,
        end,
    ))
}

fn count(text: &str, predicate: impl Fn(u8) -> bool) -> usize {
    text.bytes().take_while(|byte| predicate(*byte)).count()
}

/// Lexes `'…'` or `"…"` with the escapes `\'`, `\"`, `\\` and `\uXXXX`. As in SQL, a doubled quote is a literal quote.
pub(super) fn text(text: &str, quote: char) -> Result<(Kind<'static>, usize), LexError> {
    let mut value = String::new();
    let mut at = 1;
    loop {
        let Some(char) = text[at..].chars().next() else {
            return Err(LexError::at(0, "unterminated string"));
        };
        if char == quote && text[at + 1..].starts_with(quote) {
            value.push(quote);
            at += 2;
            continue;
        }
        if char == quote {
            return Ok((Kind::Text(value), at + 1));
        }
        if char == '\\' {
            let (char, consumed) =
                escape(&text[at..]).map_err(|message| LexError::at(at, message))?;
            value.push(char);
            at += consumed;
        } else {
            value.push(char);
            at += char.len_utf8();
        }
    }
}

/// Returns the character that an escape stands for, and the escape's length.
fn escape(text: &str) -> Result<(char, usize), &'static str> {
    const INVALID_ESCAPE: &str =
        "an escape must be \\', \\\", \\\\ or \\u and four hexadecimal digits";
    match text[1..].chars().next() {
        Some(char @ ('\'' | '"' | '\\')) => Ok((char, 2)),
        Some('u') => {
            let first = utf16_unit(text).ok_or(INVALID_ESCAPE)?;
            let length = 2 + UNICODE_DIGITS;
            if let Some(char) = char::from_u32(u32::from(first)) {
                return Ok((char, length));
            }
            // A surrogate, which must be followed by the other half of its pair.
            let second = utf16_unit(&text[length..]).ok_or("unpaired UTF-16 surrogate")?;
            char::decode_utf16([first, second])
                .next()
                .and_then(Result::ok)
                .map(|char| (char, 2 * length))
                .ok_or("unpaired UTF-16 surrogate")
        }
        _ => Err(INVALID_ESCAPE),
    }
}

/// Parses a `\uXXXX` escape into a UTF-16 code unit.
fn utf16_unit(text: &str) -> Option<u16> {
    let digits = text.strip_prefix("\\u")?.get(..UNICODE_DIGITS)?;
    if !digits.bytes().all(|byte| byte.is_ascii_hexdigit()) {
        return None;
    }
    u16::from_str_radix(digits, 16).ok()
}
