//! JSON and ids as they come from command lines, files and pipes.

use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use roost::files;
use roost_model::text::{document, is_blank, tidy};
use roost_model::{DeviceId, InvalidId, ModuleId, SymmetricKey};
use serde_json::value::RawValue;

/// Reads JSON from an option or from the file that it names; `-` is standard input. The text is kept verbatim, so long
/// numbers lose no digits.
///
/// # Errors
/// The value is neither JSON nor a file with JSON. The message starts with `what`.
pub(super) fn json(what: &str, given: &str) -> anyhow::Result<Box<RawValue>> {
    let refused = match document(given) {
        Ok(json) => return Ok(json),
        Err(refused) => refused.cause,
    };
    let file = Path::new(given.strip_prefix('@').unwrap_or(given));
    if !files::is_standard(file) && !file.exists() {
        if given.starts_with(char::is_alphanumeric) {
            bail!("{what} is not JSON, and there is no file {given}");
        }
        bail!("{what} is not JSON: {refused}");
    }
    let text = files::read(file)?;
    document(&text)
        .with_context(|| format!("{what} is not JSON, in {}", files::shown(file, "input")))
}

/// Returns the key that an option holds, or that is in the file that it names; see [`files::secret`].
///
/// # Errors
/// The value is neither a key nor a file with one. The message names the option but never quotes the value.
pub(super) fn key(option: &str, given: &str) -> anyhow::Result<SymmetricKey> {
    let text = files::secret(given).with_context(|| option.to_owned())?;
    let wanted = || format!("{option} takes a key, a file with one, or `-` for standard input");
    SymmetricKey::from_base64(&text).with_context(wanted)
}

/// Warns of an irreversible step, and asks the user to type `name`. `option` is the flag that skips the prompt.
///
/// # Errors
/// Something else is typed, or standard input has ended.
pub(super) fn confirm_name(name: &str, warning: &str, option: &str) -> anyhow::Result<()> {
    eprint!("{warning}\nType {name} to continue: ");
    let mut typed = String::new();
    if std::io::stdin().read_line(&mut typed)? == 0 {
        eprintln!();
        bail!("not confirmed with {name}; nothing has changed. Scripts confirm with {option}");
    }
    ensure!(
        tidy(&typed).eq_ignore_ascii_case(name),
        "not confirmed with {name}; nothing has changed"
    );
    Ok(())
}

/// Parses a device id, trimming white space and invisible characters from copy and paste.
pub(super) fn device_id(text: &str) -> Result<DeviceId, InvalidId> {
    DeviceId::parse(text.trim_matches(is_blank))
}

/// Parses a module id, trimmed like [`device_id`].
pub(super) fn module_id(text: &str) -> Result<ModuleId, InvalidId> {
    ModuleId::parse(text.trim_matches(is_blank))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn json_is_given_or_in_a_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("desired.json");
        std::fs::write(
            &file,
            "\u{feff}{\r\n\"iccid\": 12345678901234567890\r\n}\r\n",
        )
        .unwrap();
        let path = file.to_str().unwrap();
        let expected = "{\n\"iccid\": 12345678901234567890\n}";
        for given in [path, &format!("@{path}")] {
            assert_eq!(json("--desired", given).unwrap().get(), expected);
        }
        assert_eq!(json("--desired", r#"{"a":1}"#).unwrap().get(), r#"{"a":1}"#);
        std::fs::write(&file, "{\n'a':1}").unwrap();
        for (given, told) in [
            (path, "line 2, column 1: JSON has double quotes"),
            ("{interval:10}", "--desired is not JSON: names and texts"),
            ("no-such-file.json", "there is no file no-such-file.json"),
            (folder.path().to_str().unwrap(), "a folder, not a file"),
        ] {
            let refused = format!("{:#}", json("--desired", given).unwrap_err());
            assert!(refused.contains(told), "{refused}");
        }
    }

    #[test]
    fn a_wrong_key_is_refused_and_not_repeated() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("key");
        std::fs::write(&file, "c2VjcmV0\n").unwrap();
        let file = file.to_str().unwrap();
        for given in ["c2VjcmV0", "c2VjcmV0LXRoYXQtaXMtY3V0LW9", "c2VjcmV0!", file] {
            let refused = format!("{:#}", key("--primary-key", given).unwrap_err());
            assert!(
                refused.starts_with("--primary-key takes a key"),
                "{refused}"
            );
            assert!(!refused.contains("c2VjcmV0"), "{refused}");
        }
        let key = key("--primary-key", "MDEyMzQ1Njc4OWFiY2RlZg==").unwrap();
        assert_eq!(key.bytes(), b"0123456789abcdef");
    }

    #[test]
    fn an_id_is_read_without_what_was_copied_with_it() {
        assert_eq!(device_id("\u{200e}lamp \r\n").unwrap().as_str(), "lamp");
        assert!(device_id("la mp").is_err() && module_id(" ").is_err());
    }
}
