//! Masks the secrets of an endpoint in answers, and puts them back where a request repeats the mask.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use percent_encoding::percent_decode_str;
use serde::Serializer;

use super::{ConnectionParts, Endpoint, echo};
use crate::routing::lane::shorten;
use crate::routing::secret::{MASK, Secret};

/// Query parameters that say where data goes. Any other may be a key, as that of an Azure function is.
const PUBLIC_PARAMETERS: [&str; 5] = ["db", "rp", "org", "bucket", "sslmode"];

impl Endpoint {
    /// Masks this endpoint's secrets in a text from a server or a library, and drops the queries of URLs. Only then
    /// is the text cut to a short line, so that no beginning of a secret is left.
    pub fn redact(&self, text: &str) -> String {
        let words = text.split(' ').map(|word| match word.split_once('?') {
            Some((url, _)) if url.contains("://") => url,
            _ => word,
        });
        let plain = [&self.password, &self.token, &self.signing_key]
            .into_iter()
            .flatten();
        let headers = self.headers.iter().flat_map(|headers| headers.values());
        // What follows the scheme, as in `Bearer …`.
        let credentials = (headers.clone())
            .filter_map(|value| Some(value.expose().trim().split_once(' ')?.1.trim()));
        let parts =
            ["SharedAccessKey", "AccountKey"].map(|name| ConnectionParts::of(self).get(name));
        let login = self.username.as_ref().zip(self.password.as_ref());
        let basic = login.map(|(name, word)| STANDARD.encode(format!("{name}:{}", word.expose())));
        let in_query = self.secrets_in_query();
        let secrets = plain
            .chain(headers)
            .map(Secret::expose)
            .chain(credentials)
            .chain(parts.into_iter().flatten())
            .chain(basic.as_deref())
            .chain(in_query.iter().map(String::as_str));
        let text = words.collect::<Vec<_>>().join(" ");
        shorten(&secrets.fold(text, |text, secret| echo::mask(&text, secret)))
    }

    /// What the URL's query has beside its public parameters, decoded.
    fn secrets_in_query(&self) -> Vec<String> {
        let query = self.url.as_deref().and_then(|url| url.split_once('?'));
        let pairs = query.into_iter().flat_map(|(_, query)| query.split('&'));
        let values = pairs.filter_map(|pair| match pair.split_once('=') {
            Some((name, value)) => (!is_among(name, &PUBLIC_PARAMETERS)).then_some(value),
            None => Some(pair),
        });
        let decode = |value| percent_decode_str(value).decode_utf8_lossy().into_owned();
        values.map(decode).collect()
    }

    /// Replaces each mask by the secret that `stored` has in that place.
    pub(in crate::routing) fn unmask(&mut self, stored: Option<&Endpoint>) -> Result<(), String> {
        let none = Endpoint::default();
        let stored = stored.unwrap_or(&none);
        let plain = [
            ("password", &mut self.password, &stored.password),
            ("token", &mut self.token, &stored.token),
            ("credentials", &mut self.credentials, &stored.credentials),
            ("signingKey", &mut self.signing_key, &stored.signing_key),
            ("clientKey", &mut self.client_key, &stored.client_key),
        ];
        for (member, given, stored) in plain {
            if let Some(given) = given {
                *given = Secret::new(unmasked(
                    member,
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

fn unmasked<'t>(name: &str, given: &'t str, stored: Option<&'t str>) -> Result<&'t str, String> {
    match stored {
        _ if given != MASK => Ok(given),
        Some(stored) => Ok(stored),
        None => Err(format!(
            "{name:.64} is {MASK}, which means unchanged, but none is stored"
        )),
    }
}

/// For lists of `name=value`. A part without a name is known by its place.
fn unmask_pairs(given: &str, stored: &str, separator: char) -> Result<String, String> {
    let pairs =
        given
            .split(separator)
            .enumerate()
            .map(|(place, pair)| match pair.split_once('=') {
                Some((name, value)) => {
                    let stored = ConnectionParts::find(stored, separator, name.trim());
                    Ok(format!("{name}={}", unmasked(name, value, stored)?))
                }
                None => {
                    let stored = stored
                        .split(separator)
                        .nth(place)
                        .filter(|part| !part.is_empty());
                    unmasked("a part", pair, stored).map(str::to_owned)
                }
            });
    Ok(pairs
        .collect::<Result<Vec<_>, String>>()?
        .join(&separator.to_string()))
}

fn is_among(name: &str, names: &[&str]) -> bool {
    names
        .iter()
        .any(|one| one.eq_ignore_ascii_case(name.trim()))
}

fn mask_pairs(pairs: &str, separator: &str, public: &[&str]) -> String {
    let masked = pairs
        .split(separator)
        .map(|pair| match pair.split_once('=') {
            Some((name, value)) if !is_among(name, public) && !value.is_empty() => {
                format!("{name}={MASK}")
            }
            None if !pair.is_empty() => MASK.to_owned(),
            _ => pair.to_owned(),
        });
    masked.collect::<Vec<_>>().join(separator)
}

pub(super) fn serialize_url<S: Serializer>(url: &Option<String>, to: S) -> Result<S::Ok, S::Error> {
    let url = url.as_deref().unwrap_or_default();
    match url.split_once('?') {
        Some((path, query)) => to.serialize_str(&format!(
            "{path}?{}",
            mask_pairs(query, "&", &PUBLIC_PARAMETERS)
        )),
        None => to.serialize_str(url),
    }
}

pub(super) fn serialize_connection_string<S: Serializer>(
    text: &Option<Secret>,
    to: S,
) -> Result<S::Ok, S::Error> {
    let text = text.as_ref().map_or("", Secret::expose);
    to.serialize_str(&mask_pairs(text, ";", &ConnectionParts::PUBLIC))
}
