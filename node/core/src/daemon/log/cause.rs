//! Groups log lines by cause: their content, without client-specific details.

use std::cell::Cell;
use std::fmt::{self, Debug, Write};
use std::hash::{DefaultHasher, Hash as _, Hasher as _};

use tracing::Event;
use tracing::field::Field;

/// Fields whose whole value is part of the cause.
const EXACT_FIELDS: [&str; 4] = ["hub", "code", "condition", "cause"];
/// Free-text fields. Words with a digit or in quotes are ids, addresses or amounts, and are ignored.
const PROSE_FIELDS: [&str; 3] = ["message", "reason", "error"];
/// Only this many bytes of each field are considered.
const MAX_FIELD_BYTES: usize = 256;

/// The cause of one line.
#[derive(Debug, Clone, Copy)]
pub(super) struct Cause<'a> {
    /// Equal for lines with the same cause.
    pub(super) key: u64,
    /// The formatted fields from which the key was computed.
    pub(super) text: &'a str,
}

/// Appends to a string, up to `limit` bytes.
struct Truncating<'a> {
    text: &'a mut String,
    limit: usize,
}

/// Calls `inspect` with the event's cause. Allocates nothing once the thread has logged a line.
pub(super) fn with_cause<T>(event: &Event<'_>, inspect: impl FnOnce(Cause<'_>) -> T) -> T {
    thread_local! {
        static BUFFER: Cell<String> = const { Cell::new(String::new()) };
    }
    let mut text = BUFFER.try_with(Cell::take).unwrap_or_default();
    text.clear();
    let mut hasher = DefaultHasher::new();
    event.record(&mut |field: &Field, value: &dyn Debug| {
        let name = field.name();
        if EXACT_FIELDS.contains(&name) {
            append(&mut text, name, value).hash(&mut hasher);
        } else if PROSE_FIELDS.contains(&name) {
            let sentence = append(&mut text, name, value).trim_matches('"');
            let words = sentence.split(' ').filter(|word| !is_variable_word(word));
            words.for_each(|word| word.hash(&mut hasher));
        }
    });
    let key = hasher.finish();
    let outcome = inspect(Cause { key, text: &text });
    let _ = BUFFER.try_with(|buffer| buffer.set(text));
    outcome
}

/// Appends a field, and returns its value as it was written.
fn append<'a>(text: &'a mut String, name: &str, value: &dyn Debug) -> &'a str {
    if !text.is_empty() {
        text.push(' ');
    }
    if name != "message" {
        text.push_str(name);
        text.push('=');
    }
    let begin = text.len();
    let limit = begin + MAX_FIELD_BYTES;
    // Formatting into a string fails only if the value's own code does.
    let _ = write!(Truncating { text, limit }, "{value:?}");
    &text[begin..]
}

fn is_variable_word(word: &str) -> bool {
    word.bytes()
        .any(|byte| byte.is_ascii_digit() || matches!(byte, b'"' | b'`'))
}

impl Write for Truncating<'_> {
    fn write_str(&mut self, piece: &str) -> fmt::Result {
        let remaining = self.limit.saturating_sub(self.text.len());
        self.text
            .push_str(&piece[..piece.floor_char_boundary(remaining)]);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Arc;

    use parking_lot::Mutex;
    use tracing_subscriber::Layer;
    use tracing_subscriber::layer::{Context, SubscriberExt as _};

    use super::*;

    struct Causes(Arc<Mutex<Vec<(u64, String)>>>);

    impl<S: tracing::Subscriber> Layer<S> for Causes {
        fn on_event(&self, event: &Event<'_>, _: Context<'_, S>) {
            let cause = with_cause(event, |cause| (cause.key, cause.text.to_owned()));
            self.0.lock().push(cause);
        }
    }

    fn cause(hub: &str, peer: &str, code: u32, reason: &str) -> (u64, String) {
        let seen = Arc::default();
        let subscriber = tracing_subscriber::registry().with(Causes(Arc::clone(&seen)));
        tracing::subscriber::with_default(subscriber, || {
            tracing::warn!(%hub, peer, code, "refused: {reason}");
        });
        seen.lock().pop().unwrap()
    }

    #[test]
    fn clients_and_amounts_do_not_change_the_cause() {
        let (key, text) = cause("a1", "x", 401, "d17 of `kitchen` is late by 3s");
        assert_eq!(
            text,
            "refused: d17 of `kitchen` is late by 3s hub=a1 code=401"
        );
        assert_eq!(cause("a1", "y", 401, "e9f of `hall` is late by 20s").0, key);
    }

    #[test]
    fn hubs_codes_and_words_change_the_cause() {
        let key = cause("a1", "x", 401, "expired").0;
        assert_ne!(cause("a2", "x", 401, "expired").0, key);
        assert_ne!(cause("a1", "x", 403, "expired").0, key);
        assert_ne!(cause("a1", "x", 401, "revoked").0, key);
    }

    #[test]
    fn a_long_field_is_cut_between_characters() {
        let (_, text) = cause("a", "x", 1, &"ü".repeat(1000));
        assert!(
            text.ends_with("ü hub=a code=1") && text.len() < 300,
            "{text}"
        );
    }
}
