//! Reads JSON, secrets and ids from command lines, files and pipes.

use std::collections::BTreeMap;
use std::path::Path;

use anyhow::{Context as _, bail, ensure};
use roost::files;
use roost::output::{Paint, one_line};
use roost_model::text::{document, is_blank, tidy};
use roost_model::twin::Object;
use roost_model::{DeviceId, InvalidId, ModuleId, SymmetricKey};
use serde_json::value::RawValue;
use serde_json::{Map, Value};

/// The path of the desired properties in a twin.
pub(super) const DESIRED: &str = "properties.desired";
const TAGS: &str = "tags";

/// A JSON object whose values are kept verbatim.
pub(super) type RawObject = BTreeMap<String, Box<RawValue>>;

/// The values of `--tags` and `--desired`: each a JSON object or `null`.
#[derive(Debug)]
pub(super) struct TwinSections {
    pub(super) tags: Option<Box<RawValue>>,
    pub(super) desired: Option<Box<RawValue>>,
}

/// Reads JSON from an option or from the file that it names; `-` is standard input. The text is kept verbatim, so long
/// numbers lose no digits.
///
/// # Errors
/// The value is neither JSON nor a file with JSON. The message starts with `label`.
pub(super) fn json(label: &str, input: &str) -> anyhow::Result<Box<RawValue>> {
    let error = match document(input) {
        Ok(json) => return Ok(json),
        Err(error) => error,
    };
    let file = Path::new(input.strip_prefix('@').unwrap_or(input));
    if !input.starts_with('@') && !files::is_standard(file) && !file.exists() {
        if input.starts_with(char::is_alphanumeric) {
            bail!("{label} is not JSON, and there is no file {input}");
        }
        bail!("{label} is not JSON: {error}");
    }
    let text = files::read(file)?;
    document(&text)
        .with_context(|| format!("{label} is not JSON, in {}", files::shown(file, "input")))
}

/// Like [`json`], for an object.
pub(super) fn object(label: &str, input: &str) -> anyhow::Result<Map<String, Value>> {
    let object = serde_json::from_str(json(label, input)?.get()).ok();
    object.with_context(|| format!("{label} must be a JSON object"))
}

/// Returns the fields of a JSON object, or `None` for another value.
pub(super) fn fields(json: &RawValue) -> Option<RawObject> {
    serde_json::from_str(json.get()).ok()
}

/// Reads a password or a similar secret.
///
/// Any text can be a password, so only `@FILE` and `-` name a file. Its last line break is not part of the secret.
pub(super) fn read_secret(input: &str) -> anyhow::Result<String> {
    let Some(file) = input.strip_prefix('@').or((input == "-").then_some(input)) else {
        return Ok(input.to_owned());
    };
    let text = files::read(file.as_ref()).ok();
    let text = text.context(
        "cannot read the file named after @; put a secret that begins with @ into a file",
    )?;
    Ok(text.trim_end_matches(['\r', '\n']).to_owned())
}

/// Prints a warning about input that is accepted, but is probably a mistake.
pub(super) fn warn(text: &str) {
    eprintln!("{}: {}", Paint::stderr().bad("warning"), one_line(text));
}

/// Reads `--tags` and `--desired`. Each option accepts the content of its twin section, or a whole twin that contains
/// it.
///
/// # Errors
/// A value is neither an object nor `null`, or [`twin_section`] refuses it.
pub(super) fn twin_sections(
    tags: Option<&str>,
    desired: Option<&str>,
) -> anyhow::Result<TwinSections> {
    let is_shared = tags == desired;
    ensure!(
        !is_shared || tags != Some("-"),
        "only one of --tags and --desired can be read from standard input"
    );
    let read = |option: &str, path: &str, input: &str| -> anyhow::Result<Box<RawValue>> {
        let value = twin_section(option, path, &json(option, input)?, is_shared)?;
        ensure!(
            is_object(&value) || value.get() == "null",
            "{option} must be a JSON object, or null to remove all of it"
        );
        Ok(value)
    };
    Ok(TwinSections {
        tags: tags.map(|input| read("--tags", TAGS, input)).transpose()?,
        desired: desired
            .map(|input| read("--desired", DESIRED, input))
            .transpose()?,
    })
}

/// Returns the section at `path` if `input` is a twin, that is, has an object at `properties.desired`. Returns any
/// other value as it is. `is_shared` means that another option reads the twin's other section.
///
/// # Errors
/// The twin lacks the section, or has other data that would be lost.
pub(super) fn twin_section(
    option: &str,
    path: &str,
    input: &RawValue,
    is_shared: bool,
) -> anyhow::Result<Box<RawValue>> {
    let mut twin = fields(input).unwrap_or_default();
    let properties = twin
        .get("properties")
        .and_then(|json| fields(json))
        .unwrap_or_default();
    if !properties
        .get("desired")
        .is_some_and(|json| is_object(json))
    {
        let is_section = |name: &str| [TAGS, "desired", "reported"].contains(&name);
        if twin
            .iter()
            .all(|(name, json)| is_section(name) && is_object(json))
        {
            for name in twin.keys() {
                warn(&format!(
                    "{option} sets {path}.{name}; if {name} means the twin's section, give only its content"
                ));
            }
        }
        return Ok(input.to_owned());
    }
    // Unlike `fields`, this refuses duplicate keys.
    serde_json::from_str::<Object>(input.get()).with_context(|| format!("invalid {option}"))?;
    twin.remove("properties");
    for (name, json) in properties {
        let earlier = twin.insert(format!("properties.{name}"), json);
        ensure!(earlier.is_none(), "{option} has properties.{name} twice");
    }
    let section = twin
        .remove(path)
        .with_context(|| format!("{option} is a twin without {path}"))?;
    let is_from_hub = twin.contains_key("deviceId");
    let mut ignored = Vec::new();
    for (name, json) in &twin {
        let name = name.as_str();
        if [TAGS, DESIRED].contains(&name) {
            let is_empty =
                fields(json).is_some_and(|object| object.keys().all(|key| is_hub_key(key)));
            ensure!(
                is_shared || is_empty,
                "{option} sets only {path}, but its twin also has {name}: remove that, or use a command with \
                 --tags and --desired and give the twin to both"
            );
        } else {
            ensure!(
                is_from_hub || name == "etag",
                "{option} is a twin with the field {name}: it must have only {path}"
            );
            ignored.push(name);
        }
    }
    if !ignored.is_empty() {
        warn(&format!(
            "{option} sets only {path}, and ignores {}",
            ignored.join(", ")
        ));
    }
    Ok(section)
}

/// Returns whether the hub itself writes this key of a twin's section.
pub(super) fn is_hub_key(key: &str) -> bool {
    ["$metadata", "$version"].contains(&key)
}

fn is_object(json: &RawValue) -> bool {
    json.get().starts_with('{')
}

/// Returns the key that an option holds, or that is in the file that it names; see [`files::secret`].
///
/// # Errors
/// The value is neither a key nor a file with one. The message names the option but never quotes the value.
pub(super) fn key(option: &str, input: &str) -> anyhow::Result<SymmetricKey> {
    let text = files::secret(input).with_context(|| option.to_owned())?;
    let usage = || format!("{option} takes a key, a file with one, or `-` for standard input");
    SymmetricKey::from_base64(&text).with_context(usage)
}

/// Warns of an irreversible step, and asks the user to type `name`. `option` is the flag that skips the prompt.
///
/// # Errors
/// The input does not match `name`, or standard input has ended.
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
    fn json_is_read_inline_or_from_a_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("desired.json");
        std::fs::write(
            &file,
            "\u{feff}{\r\n\"iccid\": 12345678901234567890\r\n}\r\n",
        )
        .unwrap();
        let path = file.to_str().unwrap();
        let expected = "{\n\"iccid\": 12345678901234567890\n}";
        for input in [path, &format!("@{path}")] {
            assert_eq!(json("--desired", input).unwrap().get(), expected);
        }
        assert_eq!(json("--desired", r#"{"a":1}"#).unwrap().get(), r#"{"a":1}"#);
        std::fs::write(&file, "{\n'a':1}").unwrap();
        for (input, message) in [
            (path, "line 2, column 1: key must be a string"),
            (
                "{interval:10}",
                "--desired is not JSON: line 1, column 2: key must be a string",
            ),
            ("@no-such-file.json", "cannot read no-such-file.json"),
            ("no-such-file.json", "there is no file no-such-file.json"),
            (folder.path().to_str().unwrap(), "a folder, not a file"),
        ] {
            let error = format!("{:#}", json("--desired", input).unwrap_err());
            assert!(error.contains(message), "{error}");
        }
    }

    #[test]
    fn sections_are_objects_or_null() {
        for text in [r#"{"a":1}"#, "null", r#"{"properties":{"desired":null}}"#] {
            assert_eq!(
                twin_sections(Some(text), None).unwrap().tags.unwrap().get(),
                text
            );
        }
        for text in ["1", "[]", "\"x\"", "{", ""] {
            let error = twin_sections(Some(text), None).unwrap_err().to_string();
            assert!(error.starts_with("--tags"), "{error}");
        }
    }

    #[test]
    fn a_twin_is_unwrapped_unless_part_of_it_would_be_lost() {
        let patch = r#"{"properties": {"desired": {"x":1.0}}}"#;
        let read = twin_sections(None, Some(patch)).unwrap();
        assert_eq!(read.desired.unwrap().get(), r#"{"x":1.0}"#);
        let both = r#"{"tags":{"a":1},"properties":{"desired":{"x":1}}}"#;
        let read = twin_sections(Some(both), Some(both)).unwrap();
        assert_eq!(read.tags.unwrap().get(), r#"{"a":1}"#);
        for (tags, desired, cause) in [
            (Some(patch), None, "without tags"),
            (None, Some(both), "also has tags"),
            (
                None,
                Some(r#"{"properties":{"desired":{}},"y":2}"#),
                "the field y",
            ),
        ] {
            let error = twin_sections(tags, desired).unwrap_err().to_string();
            assert!(error.contains(cause), "{error}");
        }
    }

    #[test]
    fn an_invalid_key_is_rejected_without_being_quoted() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("key");
        std::fs::write(&file, "c2VjcmV0\n").unwrap();
        let file = file.to_str().unwrap();
        for input in ["c2VjcmV0", "c2VjcmV0LXRoYXQtaXMtY3V0LW9", "c2VjcmV0!", file] {
            let error = format!("{:#}", key("--primary-key", input).unwrap_err());
            assert!(error.starts_with("--primary-key takes a key"), "{error}");
            assert!(!error.contains("c2VjcmV0"), "{error}");
        }
        let key = key("--primary-key", "MDEyMzQ1Njc4OWFiY2RlZg==").unwrap();
        assert_eq!(key.bytes(), b"0123456789abcdef");
    }

    #[test]
    fn invisible_characters_around_an_id_are_trimmed() {
        assert_eq!(device_id("\u{200e}lamp \r\n").unwrap().as_str(), "lamp");
        assert!(device_id("la mp").is_err() && module_id(" ").is_err());
    }
}
