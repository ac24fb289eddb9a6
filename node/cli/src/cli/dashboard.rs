//! `roost dashboard`

use std::net::{TcpStream, ToSocketAddrs};
use std::time::Duration;

use anyhow::{Context, bail};
use clap::Args;
use roost::output::outln;
use roost_http::DashboardConfig;
use roost_model::ConnectionString;
use roost_model::text::tidy;

use crate::dev::{LINK_LIFETIME, Manifest, sign_in_link};
use crate::service::{Target, TargetArgs, without_port};

/// How long a node may take to accept a connection before the next one is tried.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

const EXAMPLES: &str = "\
Examples:
  roost dashboard                                  for the development cluster
  roost dashboard --connection-string @owner.key   for another hub, at port 8600 of its host
  roost dashboard --url https://ops.example.com    for a dashboard behind a proxy or a tunnel
  xdg-open \"$(roost dashboard)\"

The link holds no key. Whoever opens it within five minutes is signed in with the permissions of
the policy. If the context or the development cluster has a cluster key, they can also manage the
cluster; --connection-string gives a link without that access. A node serves the dashboard if its
configuration has `listen` under [dashboard].";

/// Print a link that signs in to the dashboard
#[derive(Debug, Args)]
#[command(after_help = EXAMPLES)]
pub(super) struct DashboardArgs {
    /// Address of the dashboard [default: the development cluster's, else https://HOST:8600]
    #[arg(long, value_name = "URL", env = "ROOST_DASHBOARD", value_parser = origin)]
    url: Option<String>,

    #[command(flatten)]
    target: TargetArgs,
}

impl DashboardArgs {
    pub(super) fn execute(self) -> anyhow::Result<()> {
        let target = self.target.resolve()?;
        if target.credential.is_key() {
            target.policy()?;
        }
        let url = match &self.url {
            Some(url) => url.clone(),
            None => self.find(&target)?,
        };
        if !target.credential.is_key() {
            // The user signs in on the page.
            outln!("{url}/?hub={}", target.credential.hub());
            return Ok(());
        }
        let mut keys = vec![target.credential.key()?.clone()];
        keys.extend(self.cluster_key());
        outln!("{}", sign_in_link(&url, &keys, LINK_LIFETIME));
        Ok(())
    }

    /// Returns the cluster key of the context or the development cluster, unless the user has given a credential.
    fn cluster_key(&self) -> Option<ConnectionString> {
        let argument = self.target.connection_string.as_deref();
        if argument.is_some_and(|text| !tidy(text).is_empty()) {
            return None;
        }
        let mut cluster_args = self.target.clone();
        cluster_args.hub = None;
        let key = cluster_args
            .resolve_cluster()
            .ok()?
            .credential
            .key()
            .ok()?
            .clone();
        let first_owner = cluster_args.resolve().ok()?.credential.key().ok()?.clone();
        (key != first_owner).then_some(key)
    }

    /// Returns the first of the hub's dashboards that accepts a connection.
    fn find(&self, target: &Target) -> anyhow::Result<String> {
        let manifest = Manifest::read(&self.target.data).ok().flatten();
        let manifest = manifest.filter(|_| target.is_development);
        let url_at = |host: &String| {
            let host = without_port(host);
            let development = manifest
                .as_ref()
                .and_then(|cluster| cluster.dashboard_url(host));
            development.unwrap_or_else(|| format!("https://{host}:{}", DashboardConfig::USUAL_PORT))
        };
        let urls: Vec<String> = target.hosts.iter().map(url_at).collect();
        let found = urls.iter().find(|url| is_listening(url));
        found.cloned().with_context(|| {
            format!(
                "no dashboard is reachable at {}: set `listen` under [dashboard] in the node's configuration, or give \
                 its address with --url",
                urls.join(", ")
            )
        })
    }
}

fn is_listening(url: &str) -> bool {
    let authority = url.split_once("://").map_or(url, |(_, rest)| rest);
    let mut addresses = authority.to_socket_addrs().into_iter().flatten();
    addresses.any(|address| TcpStream::connect_timeout(&address, CONNECT_TIMEOUT).is_ok())
}

/// Returns the scheme, host and port of an address copied from a browser. The scheme defaults to `https`.
fn origin(text: &str) -> anyhow::Result<String> {
    let text = tidy(text);
    let (scheme, rest) = text.split_once("://").unwrap_or(("https", text));
    let authority = rest
        .split('#')
        .next()
        .unwrap_or_default()
        .trim_end_matches('/');
    let is_host = !authority.is_empty() && !authority.contains(['/', '?', '@', ' ']);
    if !is_host || !matches!(scheme, "http" | "https") {
        bail!("must be https://HOST[:PORT] or http://HOST[:PORT], without a path");
    }
    Ok(format!("{scheme}://{authority}"))
}

#[cfg(test)]
mod tests {
    use super::origin;

    #[test]
    fn an_address_copied_from_a_browser_is_accepted() {
        for text in ["h:1", "https://h:1/", " https://h:1/#/devices/a\n"] {
            assert_eq!(origin(text).unwrap(), "https://h:1");
        }
        for text in ["", "ftp://h", "https://h/dashboard"] {
            assert!(origin(text).is_err(), "{text}");
        }
    }
}
