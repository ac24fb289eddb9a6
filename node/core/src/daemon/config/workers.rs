//! The default number of threads of the MQTT and HTTPS listeners.

use std::num::NonZeroUsize;

use figment::Figment;

use super::NodeConfig;

/// Each worker uses file descriptors, and has its own limits on connections and handshakes.
const MAX_DEFAULT_WORKERS: usize = 16;

/// Sets `workers` from the number of cores, unless `sources` sets it or a per-worker limit.
pub(super) fn complete(config: &mut NodeConfig, sources: &Figment) {
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    config.mqtt.workers = default_workers(sources, "mqtt", cores).unwrap_or(config.mqtt.workers);
    config.https.workers = default_workers(sources, "https", cores).unwrap_or(config.https.workers);
}

/// Returns `None` if `section` sets the number of workers, or a limit that more workers would multiply.
fn default_workers(sources: &Figment, section: &str, cores: usize) -> Option<usize> {
    let is_configured = ["workers", "max_connections", "max_handshakes"]
        .iter()
        .any(|key| sources.contains(format!("{section}.{key}")));
    (!is_configured).then_some((cores / 2).clamp(1, MAX_DEFAULT_WORKERS))
}

#[cfg(test)]
mod tests {
    use figment::providers::Format as _;

    use super::*;
    use crate::daemon::config::toml_format::Toml;

    #[test]
    fn there_is_a_worker_for_every_two_cores() {
        let workers = [1, 3, 8, 128].map(|cores| default_workers(&Figment::new(), "mqtt", cores));
        assert_eq!(workers, [1, 1, 4, MAX_DEFAULT_WORKERS].map(Some));
    }

    #[test]
    fn a_configured_limit_is_not_multiplied() {
        for key in ["workers", "max_connections", "max_handshakes"] {
            let sources = Figment::from(Toml::string(&format!("mqtt.{key} = 3")));
            assert_eq!(default_workers(&sources, "mqtt", 8), None, "{key}");
            assert_eq!(default_workers(&sources, "https", 8), Some(4), "{key}");
        }
    }
}
