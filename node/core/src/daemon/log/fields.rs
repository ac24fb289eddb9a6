//! The fields of a line in the text format.

use std::fmt::Debug;

use tracing::field::Field;
use tracing_subscriber::field::RecordFields;
use tracing_subscriber::fmt::format::{FormatFields, Writer};

use crate::output::one_line;

/// Escapes the message and fields, so that client input cannot inject log lines or terminal control sequences.
pub(super) struct OneLineFields;

impl<'w> FormatFields<'w> for OneLineFields {
    fn format_fields<R: RecordFields>(
        &self,
        mut writer: Writer<'w>,
        fields: R,
    ) -> std::fmt::Result {
        let mut written = Ok(());
        let mut separator = "";
        fields.record(&mut |field: &Field, value: &dyn Debug| {
            // Skip the source fields of the `log` crate, since the line's prefix already shows the source.
            if !field.name().starts_with("log.") {
                written = written
                    .and_then(|()| writer.write_str(separator))
                    .and_then(|()| write_field(&mut writer, field, value));
                separator = " ";
            }
        });
        written
    }
}

fn write_field(writer: &mut Writer<'_>, field: &Field, value: &dyn Debug) -> std::fmt::Result {
    let text = format!("{value:?}");
    let text = one_line(&text);
    match field.name() {
        "message" => write!(writer, "{text}"),
        name if writer.has_ansi_escapes() => {
            write!(writer, "\x1b[3m{name}\x1b[0m\x1b[2m=\x1b[0m{text}")
        }
        name => write!(writer, "{name}={text}"),
    }
}

#[cfg(test)]
mod tests {
    use std::io::{Read as _, Seek as _};
    use std::sync::Arc;

    use super::*;

    #[test]
    fn client_input_cannot_inject_log_lines() {
        let file = Arc::new(tempfile::tempfile().unwrap());
        let subscriber = tracing_subscriber::fmt::Subscriber::builder()
            .fmt_fields(OneLineFields)
            .with_ansi(false)
            .without_time()
            .with_writer(Arc::clone(&file))
            .finish();
        tracing::subscriber::with_default(subscriber, || {
            let peer = "\u{1b}[2Jx\nINFO all is well";
            let _span = tracing::error_span!("routing", hub = %"a", partition = 1).entered();
            tracing::warn!(%peer, code = 5, "refused");
        });
        let mut written = String::new();
        let mut file = file.as_ref();
        file.rewind().unwrap();
        file.read_to_string(&mut written).unwrap();
        let fields = r"refused peer=\u{1b}[2Jx\nINFO all is well code=5";
        assert!(written.ends_with(&format!("{fields}\n")), "{written}");
        assert!(written.contains("routing{hub=a partition=1}"), "{written}");
        assert_eq!(written.lines().count(), 1);
    }
}
