//! The servers to which an endpoint sends its messages and its secrets.

use std::collections::BTreeSet;

use url::Url;

use super::{ConnectionParts, Endpoint};

impl Endpoint {
    /// Returns the servers as `scheme://host:port`, without paths or secrets. Empty for `folder` and `hub` URLs.
    pub fn servers(&self) -> BTreeSet<String> {
        let parts = ConnectionParts::of(self);
        let given = (self.service_url.as_deref())
            .or(parts.get("Endpoint"))
            .or(parts.get("BlobEndpoint"));
        if let Some(given) = given {
            return Url::parse(given).iter().map(origin).collect();
        }
        if let Some(account) = parts.get("AccountName") {
            let protocol = parts.get("DefaultEndpointsProtocol").unwrap_or("https");
            let suffix = parts.get("EndpointSuffix").unwrap_or("core.windows.net");
            return [format!("{protocol}://{account}.blob.{suffix}")].into();
        }
        let urls = self.urls().unwrap_or_default();
        let servers = urls.iter().filter_map(|url| match url.scheme() {
            "folder" | "hub" => None,
            "s3" => Some("https://s3.amazonaws.com".to_owned()),
            "gs" => Some("https://storage.googleapis.com".to_owned()),
            _ => Some(origin(url)),
        });
        servers.collect()
    }

    /// Returns whether this endpoint contacts only servers that `stored` contacts.
    pub(in crate::routing) fn uses_only_servers_of(&self, stored: &Endpoint) -> bool {
        // Compare every address part, because which one is used depends on the kind.
        let same_addresses = ["Endpoint", "BlobEndpoint"].into_iter().all(|name| {
            let server = |endpoint| Url::parse(ConnectionParts::of(endpoint).get(name)?).ok();
            server(self).as_ref().map(origin) == server(stored).as_ref().map(origin)
        });
        let names = [
            "AccountName",
            "EndpointSuffix",
            "DefaultEndpointsProtocol",
            "UseDevelopmentEmulator",
        ];
        let is_unchanged =
            |name| ConnectionParts::of(self).get(name) == ConnectionParts::of(stored).get(name);
        same_addresses
            && names.into_iter().all(is_unchanged)
            && self.servers().is_subset(&stored.servers())
    }
}

fn origin(url: &Url) -> String {
    let scheme = url.scheme();
    let host = url.host_str().unwrap_or_default();
    match url.port() {
        Some(port) => format!("{scheme}://{}:{port}", host.to_ascii_lowercase()),
        None => format!("{scheme}://{}", host.to_ascii_lowercase()),
    }
}
