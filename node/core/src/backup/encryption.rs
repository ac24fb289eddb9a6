//! Encrypts backups in the age format (age-encryption.org/v1), so the age tools can decrypt them and generate keys.

#![expect(
    deprecated,
    reason = "an X25519 key fits a line of a cron job, and every release of age reads it; post-quantum keys do neither"
)]

use std::io::{self, BufReader, Read, Write};
use std::path::Path;

use age::secrecy::ExposeSecret as _;
use age::{DecryptError, Decryptor, Encryptor, IdentityFile, x25519};
use anyhow::{Context, anyhow};
use roost_model::text::tidy;

use crate::files;

pub(super) const MAGIC: &[u8] = b"age-encryption.org/";

/// A public key to which a backup is encrypted.
#[derive(Debug, Clone)]
pub struct Recipient(x25519::Recipient);

impl Recipient {
    /// # Errors
    /// `text` is not a public key. The error does not quote it, because it may be the secret key.
    pub fn parse(text: &str) -> anyhow::Result<Self> {
        let key = tidy(text).parse().ok().map(Self);
        key.context("--encrypt-to takes a public key of 62 characters (age1…), as `roost backup key` prints it")
    }

    /// Returns the key in its `age1…` form.
    pub(crate) fn encode(&self) -> String {
        self.0.to_string()
    }
}

/// Generates a key pair. Returns the contents of the secret key file, and the public key.
pub fn generate_key() -> (String, String) {
    let secret = x25519::Identity::generate();
    let public = secret.to_public().to_string();
    (
        format!(
            "# public key: {public}\n{}\n",
            secret.to_string().expose_secret()
        ),
        public,
    )
}

/// Encrypts the output of `write` if there are recipients.
pub(crate) fn encrypt(
    mut out: impl Write,
    recipients: &[Recipient],
    write: impl FnOnce(&mut dyn Write) -> io::Result<()>,
) -> io::Result<()> {
    if recipients.is_empty() {
        write(&mut out)?;
        return out.flush();
    }
    let recipients = recipients.iter().map(|key| &key.0 as &dyn age::Recipient);
    let mut out = Encryptor::with_recipients(recipients)
        .map_err(io::Error::other)?
        .wrap_output(out)?;
    write(&mut out)?;
    out.finish()?.flush()
}

/// Decrypts `input` if it is encrypted, and otherwise passes it through.
pub(crate) fn decrypt(
    mut input: impl Read + 'static,
    key: Option<&Path>,
) -> anyhow::Result<Box<dyn Read>> {
    let mut prefix = Vec::new();
    input
        .by_ref()
        .take(MAGIC.len() as u64)
        .read_to_end(&mut prefix)?;
    let is_encrypted = prefix == MAGIC;
    let input = BufReader::new(io::Cursor::new(prefix).chain(input));
    if !is_encrypted {
        return Ok(Box::new(input));
    }
    let key = key.context("it is encrypted: name the file with its secret key in --key")?;
    let name = files::shown(key, "input");
    let lines: Vec<String> = files::read(key)?
        .lines()
        .map(|line| tidy(line).to_owned())
        .collect();
    let secrets = IdentityFile::from_buffer(lines.join("\n").as_bytes()).ok();
    let secrets =
        secrets.with_context(|| format!("{name} holds no secret key (AGE-SECRET-KEY-1…)"))?;
    let secrets = secrets.into_identities()?;
    let secrets = secrets
        .iter()
        .map(|secret| secret.as_ref() as &dyn age::Identity);
    match Decryptor::new_buffered(input).and_then(|file| file.decrypt(secrets)) {
        Ok(plain) => Ok(Box::new(plain)),
        Err(DecryptError::NoMatchingKeys) => {
            Err(anyhow!("it was not encrypted to the key in {name}"))
        }
        Err(error) => Err(anyhow!("its beginning is damaged or cut off: {error}")),
    }
}
