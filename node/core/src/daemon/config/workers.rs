//! The default number of threads of the MQTT and HTTPS listeners.

use std::num::NonZeroUsize;

use figment::Figment;

use super::NodeConfig;

/// Each worker takes open files, and has its own limits on connections and handshakes.
const MAX_DEFAULT_WORKERS: usize = 16;

/// Sets `workers` from the number of cores, where `given` leaves it open.
pub(super) fn complete(config: &mut NodeConfig, given: &Figment) {
    let cores = std::thread::available_parallelism().map_or(1, NonZeroUsize::get);
    config.mqtt.workers = derive(given, "mqtt", cores).unwrap_or(config.mqtt.workers);
    config.https.workers = derive(given, "https", cores).unwrap_or(config.https.workers);
}

/// Returns `None` if `section` sets the number of workers, or a limit that more workers would multiply.
fn derive(given: &Figment, section: &str, cores: usize) -> Option<usize> {
    let is_fixed = ["workers", "max_connections", "max_handshakes"]
        .iter()
        .any(|key| given.contains(&format!("{section}.{key}")));
    (!is_fixed).then_some((cores / 2).clamp(1, MAX_DEFAULT_WORKERS))
}

#[cfg(test)]
mod tests {
    use figment::providers::{Format, Toml};

    use super::*;

    #[test]
    fn there_is_a_worker_for_every_two_cores() {
        let workers = [1, 3, 8, 128].map(|cores| derive(&Figment::new(), "mqtt", cores));
        assert_eq!(workers, [1, 1, 4, MAX_DEFAULT_WORKERS].map(Some));
    }

    #[test]
    fn a_configured_limit_is_not_multiplied() {
        for key in ["workers", "max_connections", "max_handshakes"] {
            let given = Figment::from(Toml::string(&format!("mqtt.{key} = 3")));
            assert_eq!(derive(&given, "mqtt", 8), None, "{key}");
            assert_eq!(derive(&given, "https", 8), Some(4), "{key}");
        }
    }
}
