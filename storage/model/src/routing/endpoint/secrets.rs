//! Masks an endpoint's secrets in responses, and restores them when a request sends the mask back.

use std::borrow::Cow;
use std::collections::HashMap;

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use serde::Serializer;

use super::{ConnectionParts, Endpoint, InvalidEndpoint, echo};
use crate::routing::secret::{MASK, Secret};
use crate::routing::worker::to_one_line;

/// Query parameters known not to be secret. Any other may be a key, as with Azure Functions.
const PUBLIC_PARAMETERS: [&str; 12] = [
    "subscribers",
    "db",
    "rp",
    "org",
    "bucket",
    "sslmode",
    "tls",
    "channel_binding",
    "connect_timeout",
    "application_name",
    "client_id",
    "capability",
];
/// Maximum number of secrets to mask. The cost of masking grows with this number and with the length of the text.
const MAX_MASKED_SECRETS: usize = 100;
const MAX_MASKED_BYTES: usize = 1024;
/// The shortest part of a key file that is masked. Shorter parts are labels and field names.
const MIN_KEY_LINE_BYTES: usize = 32;
/// The shortest part of a chat's URL that is masked by itself. A topic of ntfy can be as short as a word.
const MIN_PATH_PART_BYTES: usize = 4;

impl Endpoint {
    /// Masks this endpoint's secrets in an error from a server or library, and strips URL query strings. Truncates to
    /// one short line only after masking, so that no prefix of a secret remains.
    pub fn redact(&self, text: &str) -> String {
        let secrets: Vec<_> = self.secrets().take(MAX_MASKED_SECRETS + 1).collect();
        if secrets.len() > MAX_MASKED_SECRETS {
            return format!(
                "the reason is withheld, because the endpoint has more than {MAX_MASKED_SECRETS} secrets to mask in it"
            );
        }
        let text = text.trim_start();
        let (beginning, rest) = text.split_at(text.floor_char_boundary(MAX_MASKED_BYTES));
        let words = beginning.split(' ').map(|word| match word.split_once('?') {
            Some((url, _)) if url.contains("://") => url,
            _ => word,
        });
        let text = words.collect::<Vec<_>>().join(" ") + if rest.is_empty() { "" } else { "…" };
        let text = secrets
            .iter()
            .fold(text, |text, secret| echo::mask(&text, secret));
        to_one_line(
            &self
                .key_lines()
                .fold(text, |text, line| echo::mask(&text, line)),
        )
    }

    /// Returns the encoded lines of key files, because an error may quote one line or escape the line breaks.
    fn key_lines(&self) -> impl Iterator<Item = &str> {
        let is_separator = |c: char| !c.is_ascii_alphanumeric() && !"+/=-_.".contains(c);
        [&self.credentials, &self.client_key]
            .into_iter()
            .flatten()
            .flat_map(|file| file.expose().split("\\n"))
            .flat_map(move |line| line.split(is_separator))
            .filter(|part| part.len() >= MIN_KEY_LINE_BYTES)
            .take(2 * MAX_MASKED_SECRETS)
    }

    fn secrets(&self) -> impl Iterator<Item = Cow<'_, str>> {
        let plain = [
            &self.password,
            &self.token,
            &self.signing_key,
            &self.credentials,
            &self.client_key,
            &self.url_path,
        ]
        .into_iter()
        .flatten();
        let path = self.url_path.as_ref().map_or("", Secret::expose);
        let in_path = path
            .split(['/', '?', '&', '=', ':'])
            .filter(|part| part.len() >= MIN_PATH_PART_BYTES);
        let headers = self.headers.iter().flat_map(|headers| headers.values());
        // The credentials after the scheme, as in `Bearer …`.
        let credentials = (headers.clone())
            .filter_map(|value| Some(value.expose().trim().split_once(' ')?.1.trim()));
        let connection_string = self.connection_string.as_ref().map_or("", Secret::expose);
        let parts = private_values(connection_string, ';', &ConnectionParts::PUBLIC);
        let login = self.username.as_ref().zip(self.password.as_ref());
        let basic = login.map(|(name, word)| STANDARD.encode(format!("{name}:{}", word.expose())));
        let query = self.url.as_deref().and_then(|url| url.split_once('?'));
        let signature = ConnectionParts::of(self).get("SharedAccessSignature");
        let in_queries = [query.map(|(_, query)| query), signature]
            .into_iter()
            .flatten()
            .flat_map(|query| private_values(query, '&', &PUBLIC_PARAMETERS))
            .map(|value| percent_decode_str(value).decode_utf8_lossy());
        (plain.chain(headers).map(Secret::expose))
            .chain(credentials)
            .chain(parts)
            .chain(in_path)
            .map(Cow::Borrowed)
            .chain(basic.map(Cow::Owned))
            .chain(in_queries)
    }

    /// Replaces each mask with the corresponding secret of `stored`. Never carries a secret over to another server.
    pub(in crate::routing) fn unmask(
        &mut self,
        stored: Option<&Endpoint>,
    ) -> Result<(), InvalidEndpoint> {
        let server_changed = stored.is_some_and(|stored| !self.uses_only_servers_of(stored));
        let empty = Endpoint::default();
        let unmasked = self.unmask_from(stored.filter(|_| !server_changed).unwrap_or(&empty));
        unmasked.map_err(|MissingSecret(name)| {
            if server_changed {
                InvalidEndpoint::MaskForOtherServer(name)
            } else {
                InvalidEndpoint::MaskWithoutSecret(name)
            }
        })
    }

    fn unmask_from(&mut self, stored: &Endpoint) -> Result<(), MissingSecret> {
        let plain = [
            ("password", &mut self.password, &stored.password),
            ("token", &mut self.token, &stored.token),
            ("credentials", &mut self.credentials, &stored.credentials),
            ("signingKey", &mut self.signing_key, &stored.signing_key),
            ("clientKey", &mut self.client_key, &stored.client_key),
            ("urlPath", &mut self.url_path, &stored.url_path),
        ];
        for (field, given, stored) in plain {
            if let Some(given) = given {
                *given = Secret::new(unmasked(
                    field,
                    given.expose(),
                    stored.as_ref().map(Secret::expose),
                )?);
            }
        }
        for (name, given) in self.headers.iter_mut().flatten() {
            let stored = stored
                .headers
                .as_ref()
                .and_then(|headers| headers.get(name));
            *given = Secret::new(unmasked(name, given.expose(), stored.map(Secret::expose))?);
        }
        if let Some(given) = &mut self.connection_string {
            let stored = stored.connection_string.as_ref().map_or("", Secret::expose);
            *given = Secret::new(unmask_pairs(given.expose(), stored, ';')?);
        }
        if let Some((path, given)) = self.url.as_deref().and_then(|url| url.split_once('?')) {
            let stored = stored.url.as_deref().and_then(|url| url.split_once('?'));
            let query = unmask_pairs(given, stored.map_or("", |(_, query)| query), '&')?;
            self.url = Some(format!("{path}?{query}"));
        }
        Ok(())
    }
}

/// The name of a masked field for which no secret is stored.
struct MissingSecret(String);

fn unmasked<'t>(
    name: &str,
    given: &'t str,
    stored: Option<&'t str>,
) -> Result<&'t str, MissingSecret> {
    match given {
        MASK => stored.ok_or_else(|| MissingSecret(name.to_owned())),
        _ => Ok(given),
    }
}

/// Unmasks a list of `name=value` pairs. Parts without a name are matched by position.
fn unmask_pairs(given: &str, stored: &str, separator: char) -> Result<String, MissingSecret> {
    let by_index: Vec<_> = stored.split(separator).collect();
    // Reversed, so that the first of duplicate names wins.
    let pairs = by_index
        .iter()
        .rev()
        .filter_map(|pair| pair.split_once('='));
    let by_name: HashMap<_, _> = pairs
        .map(|(name, value)| (name.trim().to_ascii_lowercase(), value.trim()))
        .collect();
    let is_given = |part: &&str| !part.is_empty();
    let pairs = given.split(separator).enumerate().map(|(index, pair)| {
        let Some((name, value)) = pair.split_once('=') else {
            let stored = by_index.get(index).copied().filter(is_given);
            return unmasked("a part", pair, stored).map(str::to_owned);
        };
        let stored = by_name.get(&name.trim().to_ascii_lowercase()).copied();
        Ok(format!(
            "{name}={}",
            unmasked(name, value, stored.filter(is_given))?
        ))
    });
    let pairs: Vec<_> = pairs.collect::<Result<_, _>>()?;
    Ok(pairs.join(&separator.to_string()))
}

/// Returns the values in a list of `name=value` whose names are not public, and the parts without a name.
fn private_values<'t>(
    pairs: &'t str,
    separator: char,
    public: &'static [&'static str],
) -> impl Iterator<Item = &'t str> {
    let values = pairs
        .split(separator)
        .filter_map(|pair| match pair.split_once('=') {
            Some((name, value)) => (!is_listed(name, public)).then_some(value),
            None => Some(pair),
        });
    values.map(str::trim).filter(|value| !value.is_empty())
}

fn is_listed(name: &str, names: &[&str]) -> bool {
    names
        .iter()
        .any(|candidate| candidate.eq_ignore_ascii_case(name.trim()))
}

fn mask_pairs(pairs: &str, separator: &str, public: &[&str]) -> String {
    let masked = pairs
        .split(separator)
        .map(|pair| match pair.split_once('=') {
            Some((name, value)) if !is_listed(name, public) && !value.is_empty() => {
                format!("{name}={MASK}")
            }
            None if !pair.is_empty() => MASK.to_owned(),
            _ => pair.to_owned(),
        });
    masked.collect::<Vec<_>>().join(separator)
}

pub(super) fn serialize_url<S: Serializer>(
    url: &Option<String>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let url = url.as_deref().unwrap_or_default();
    match url.split_once('?') {
        Some((path, query)) => serializer.serialize_str(&format!(
            "{path}?{}",
            mask_pairs(query, "&", &PUBLIC_PARAMETERS)
        )),
        None => serializer.serialize_str(url),
    }
}

pub(super) fn serialize_connection_string<S: Serializer>(
    text: &Option<Secret>,
    serializer: S,
) -> Result<S::Ok, S::Error> {
    let text = text.as_ref().map_or("", Secret::expose);
    serializer.serialize_str(&mask_pairs(text, ";", &ConnectionParts::PUBLIC))
}
