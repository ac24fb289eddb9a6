//! Compares the hub settings in the configuration file with the hub's actual settings.

use std::net::IpAddr;

use roost_cluster::{Cluster, FIRST_HUB};
use roost_model::HubConfiguration;

use crate::settings;

/// Logs the settings in which the file differs from the first hub, once the meta state has caught up.
pub(super) fn warn_of_ignored_settings(cluster: &Cluster, file: HubConfiguration) {
    let me = cluster.me();
    let start = cluster.incarnation();
    let mut meta = cluster.meta();
    tokio::spawn(async move {
        // Once the meta state records this node's current start, it also has all earlier changes.
        let caught_up = meta.wait_for(|meta| {
            let node = meta.nodes.get(&me);
            node.is_some_and(|node| node.start.incarnation == start)
        });
        let Ok(meta) = caught_up.await else { return };
        let Some(hub) = meta.hubs.get(&FIRST_HUB) else {
            return;
        };
        let addresses = meta
            .addresses
            .iter()
            .filter(|(_, record)| record.hub == FIRST_HUB);
        let addresses: Vec<IpAddr> = addresses.map(|(ip, _)| *ip).collect();
        let ignored = ignored_settings(file, hub.settings.configuration.clone(), &addresses);
        if !ignored.is_empty() {
            let settings = ignored.join(", ");
            tracing::warn!(
                settings,
                "the configuration file differs from the hub's own settings, which take precedence; \
                 `roost hub show` shows them"
            );
        }
    });
}

/// Returns the ignored settings. Floating IPs are excluded, because each is an alias regardless of the file.
fn ignored_settings(
    mut file: HubConfiguration,
    mut hub: HubConfiguration,
    addresses: &[IpAddr],
) -> Vec<String> {
    for aliases in [&mut file.aliases, &mut hub.aliases] {
        aliases.retain(|alias| {
            !alias
                .as_str()
                .parse()
                .is_ok_and(|ip| addresses.contains(&ip))
        });
    }
    settings::ignored(&file, &hub)
}

#[cfg(test)]
mod tests {
    use roost_model::HubName;

    use super::*;

    #[test]
    fn the_alias_of_a_floating_ip_is_not_reported() {
        let with_aliases = |aliases: &[&str]| HubConfiguration {
            aliases: aliases
                .iter()
                .map(|alias| HubName::parse(alias).unwrap())
                .collect(),
            ..HubConfiguration::new(HubName::parse("hub.local").unwrap())
        };
        let hub = with_aliases(&["10.0.0.1", "10.0.0.61"]);
        let floating = [[10, 0, 0, 61].into()];
        let ignored = |file| ignored_settings(with_aliases(file), hub.clone(), &floating);
        assert_eq!(ignored(&["10.0.0.1"]), [""; 0]);
        assert_eq!(ignored(&["10.0.0.61", "10.0.0.1"]), [""; 0]);
        assert_eq!(ignored(&["10.0.0.2"]), ["aliases"]);
    }
}
