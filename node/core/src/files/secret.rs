//! Reads secrets from files, to keep them off the command line, where `ps` and the shell history show them.

use std::borrow::Cow;
use std::path::Path;

use roost_model::text::tidy;

use super::{FileError, is_standard, read};

/// Text that identifies a backup's secret key, a private key in PEM format, or a connection string.
const SECRET_MARKERS: [&str; 3] = ["AGE-SECRET-KEY-1", "PRIVATE KEY-----", "SharedAccessKey="];

/// Returns an option's value, or the contents of the file that it names: `@FILE`, an existing path, or `-` for standard
/// input.
///
/// # Errors
/// The file cannot be read. Errors never quote a value that may be the secret.
pub fn secret(value: &str) -> Result<Cow<'_, str>, FileError> {
    let plain = tidy(value);
    let file_name = match plain.strip_prefix('@') {
        Some(file) => file,
        // A path can look like base64, so an existing file takes precedence.
        None if is_standard(Path::new(plain)) || is_file(Path::new(plain)) => plain,
        None => return Ok(Cow::Borrowed(value)),
    };
    read(Path::new(file_name)).map(Cow::Owned)
}

/// Returns whether `path` is the content of a key file, as in `--key "$(cat backup.key)"`.
pub(super) fn is_secret(path: &Path) -> bool {
    let text = path.to_string_lossy();
    SECRET_MARKERS.iter().any(|marker| text.contains(marker))
}

/// Returns whether `path` is a file or a pipe, such as a shell creates for `<(…)`.
fn is_file(path: &Path) -> bool {
    path.metadata().is_ok_and(|metadata| !metadata.is_dir())
}

#[cfg(test)]
mod tests {
    use super::*;

    const KEY: &str = "MDEyMzQ1Njc4OWFiY2RlZg==";

    #[test]
    fn a_secret_is_a_literal_or_read_from_a_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("key");
        std::fs::write(&file, format!("\u{feff}{KEY}\r\n")).unwrap();
        let path = file.to_str().unwrap();
        for value in [path, &format!("@{path}"), &format!("\"{path}\"")] {
            assert_eq!(secret(value).unwrap().trim(), KEY, "{value}");
        }
        assert!(matches!(secret(KEY).unwrap(), Cow::Borrowed(KEY)));
    }

    #[test]
    fn a_missing_file_is_named_only_if_marked_as_a_file() {
        let error = secret("@/no/such/key").unwrap_err().to_string();
        assert!(error.contains("/no/such/key"), "{error}");
        // Without `@`, the value may be a mistyped key.
        assert_eq!(secret("/no/such/key").unwrap(), "/no/such/key");
    }
}
