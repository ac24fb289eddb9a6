//! Endpoint validation common to all kinds. Protocol-specific checks are in each sink.

use percent_encoding::percent_decode_str;

use super::{Endpoint, EndpointType, FileSettings, InvalidEndpoint};
use crate::routing::secret::Secret;
use crate::text::tidy;

impl Endpoint {
    /// Strips copy-and-paste artifacts from addresses, and moves credentials out of the URL.
    pub(in crate::routing) fn normalize(&mut self) {
        if let Some(text) = &mut self.connection_string {
            *text = Secret::new(tidy(text.expose()));
        }
        self.url = self.url.as_deref().map(|url| tidy(url).to_owned());
        self.readings.0.sort();
        self.readings.0.dedup();
        let Ok(mut urls) = self.urls() else { return };
        let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
        for url in &urls {
            if !url.username().is_empty() {
                self.username = Some(decoded(url.username()));
            }
            if let Some(password) = url.password() {
                self.password = Some(Secret::new(decoded(password)));
            }
        }
        for url in &mut urls {
            // The setters fail only for URLs without a host, which have no credentials.
            let _ = (url.set_username(""), url.set_password(None));
        }
        self.url = Some(
            urls.iter()
                .map(url::Url::as_str)
                .collect::<Vec<_>>()
                .join(","),
        );
    }

    pub(in crate::routing) fn validate(&self, kind: EndpointType) -> Result<(), InvalidEndpoint> {
        if let Some(given) = &self.authentication_type
            && !given.eq_ignore_ascii_case("keyBased")
        {
            return Err(InvalidEndpoint::ManagedIdentity);
        }
        let shape = kind.shape();
        let supported = shape.fields();
        if let Some(field) = self.fields().find(|field| !supported.contains(field)) {
            return Err(InvalidEndpoint::UnsupportedField { field, supported });
        }
        let mut required = shape.required.iter().copied();
        if let Some(field) = required.find(|field| !self.fields().any(|name| name == *field)) {
            return Err(InvalidEndpoint::Missing(field));
        }
        if self.password.is_some() && self.username.is_none() {
            return Err(InvalidEndpoint::PasswordWithoutUsername);
        }
        if self.client_certificate.is_some() != self.client_key.is_some() {
            return Err(InvalidEndpoint::IncompleteClientIdentity);
        }
        if self.measurement.is_some() && !self.readings.is_empty() {
            return Err(InvalidEndpoint::MeasurementWithReadings);
        }
        if self.url.is_some() {
            self.check_urls(shape.schemes)?;
        }
        if kind.writes_files() {
            FileSettings::of(self).validate()?;
        }
        self.check_notifications()?;
        self.start_time().map(drop)
    }

    /// Refuses `name:pass/word@host`, where the name would be taken for the host and the password would be exposed.
    pub(in crate::routing) fn check_user_info(&self) -> Result<(), InvalidEndpoint> {
        let url = self.url.as_deref().unwrap_or_default();
        let rest = url.split_once("://").map_or("", |(_, rest)| rest);
        let (authority, rest) = rest.split_at(rest.find(['/', '?', '#']).unwrap_or(rest.len()));
        let has_unescaped_password = authority.split_once(':').is_some_and(|(name, port)| {
            let is_server = name.contains(['.', '[']) && port.parse::<u16>().is_ok();
            !is_server && !authority.contains(['@', '[']) && rest.contains('@')
        });
        if has_unescaped_password {
            Err(InvalidEndpoint::UnescapedPassword)
        } else {
            Ok(())
        }
    }

    fn check_urls(&self, schemes: &'static [&'static str]) -> Result<(), InvalidEndpoint> {
        let scheme_of = |address: &str| {
            let (given, _) = address.split_once("://")?;
            let mut known = schemes.iter().copied();
            known.find(|scheme| scheme.eq_ignore_ascii_case(given))
        };
        if let Some(scheme) = self.addresses().next().and_then(scheme_of)
            && let Some(index) = (self.addresses()).position(|one| scheme_of(one) != Some(scheme))
        {
            return Err(InvalidEndpoint::MixedSchemes(scheme, index + 1));
        }
        let urls = self
            .parse_urls()
            .map_err(|cause| InvalidEndpoint::Url(schemes, cause))?;
        let is_valid = |url: &url::Url| {
            schemes.contains(&url.scheme()) && url.scheme() == urls[0].scheme() && url.has_host()
        };
        if urls.iter().all(is_valid) {
            Ok(())
        } else {
            Err(InvalidEndpoint::Scheme(schemes))
        }
    }
}
