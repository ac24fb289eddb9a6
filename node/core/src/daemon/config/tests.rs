use std::path::{Path, PathBuf};
use std::time::Duration;

use figment::Jail;
use roost_model::ByteSize;
use roost_model::limits::{DEFAULT_PARTITIONS, MAX_PARTITIONS};

use super::*;

fn with_file(toml: &str, check: impl FnOnce(&mut Jail, &Path)) {
    Jail::expect_with(|jail| {
        jail.clear_env();
        jail.create_file("node.toml", toml)?;
        let file = jail.directory().join("node.toml");
        check(jail, &file);
        Ok(())
    });
}

/// Returns the example with every commented-out setting switched on.
fn example_with_defaults_spelt_out() -> String {
    let is_setting = |line: &str| {
        line.strip_prefix("# ").is_some_and(|rest| {
            rest.split_once(" = ")
                .is_some_and(|(key, _)| key.chars().all(|c| c.is_ascii_lowercase() || c == '_'))
        })
    };
    EXAMPLE
        .lines()
        .map(|line| if is_setting(line) { &line[2..] } else { line })
        .collect::<Vec<_>>()
        .join("\n")
}

#[test]
fn a_node_with_data_may_list_itself_without_a_file_of_policies() {
    let toml = EXAMPLE
        .replace("policies_file = ", "# policies_file = ")
        .replace("\"/var/lib/roost\"", "\"data\"");
    with_file(&toml, |jail, file| {
        let error = NodeConfig::load(file).unwrap_err().to_string();
        assert!(error.contains("must not list itself"), "{error}");
        jail.create_dir("data/state").unwrap();
        NodeConfig::load(file).unwrap();
    });
}

#[test]
fn the_example_loads_with_paths_relative_to_its_folder() {
    with_file(EXAMPLE, |jail, file| {
        let config = NodeConfig::load(file).unwrap();
        assert_eq!(config.cluster.node_id, 1);
        assert_eq!(config.cluster.peers.len(), 3);
        assert_eq!(config.cluster.advertised(), "10.0.0.1:7600");
        assert_eq!(
            config.cluster.certificates.ca,
            jail.directory().join("ca.pem")
        );
        assert_eq!(config.storage.dir, PathBuf::from("/var/lib/roost"));
        assert_eq!(
            config.mqtt.tunnel_socket,
            Some(PathBuf::from("/var/lib/roost/mqtt.sock"))
        );
        assert_eq!(config.hub.partitions, DEFAULT_PARTITIONS);
        assert_eq!(config.hub.retention.age, Duration::from_secs(86_400));
        assert_eq!(config.mqtt.listen[0].port(), 8883);
        assert_eq!(config.https.listen[0].port(), 443);
    });
}

#[test]
fn the_defaults_that_the_example_shows_are_the_real_ones() {
    let mut plain = None;
    with_file(EXAMPLE, |jail, file| {
        plain = Some(printed_without_folder(jail, file));
    });
    with_file(&example_with_defaults_spelt_out(), |jail, file| {
        assert_eq!(Some(printed_without_folder(jail, file)), plain);
    });
}

fn printed_without_folder(jail: &Jail, file: &Path) -> String {
    let folder = jail.directory().display().to_string();
    NodeConfig::load(file)
        .unwrap()
        .to_toml()
        .unwrap()
        .replace(&folder, "")
}

#[test]
fn the_printed_configuration_round_trips() {
    with_file(EXAMPLE, |jail, file| {
        let printed = NodeConfig::load(file).unwrap().to_toml().unwrap();
        jail.create_file("printed.toml", &printed).unwrap();
        let again = NodeConfig::load(&jail.directory().join("printed.toml")).unwrap();
        assert_eq!(again.to_toml().unwrap(), printed);
    });
}

#[test]
fn the_environment_overrides_the_file() {
    with_file(EXAMPLE, |jail, file| {
        jail.set_env("ROOST_CLUSTER__NODE_ID", "3");
        jail.set_env("ROOST_MQTT__LISTEN", "[\"127.0.0.1:18883\"]");
        jail.set_env("ROOST_HUB__RETENTION__AGE", "2h");
        jail.set_env("ROOST_HUB__RETENTION__PARTITION_SIZE", "32 MiB");
        jail.set_env("ROOST_CONNECTION_STRING", "belongs to the commands");
        let config = NodeConfig::load(file).unwrap();
        assert_eq!(config.cluster.node_id, 3);
        assert_eq!(config.cluster.advertised(), "10.0.0.3:7600");
        assert_eq!(config.mqtt.listen[0].to_string(), "127.0.0.1:18883");
        assert_eq!(config.hub.retention.age, Duration::from_secs(7200));
        assert_eq!(config.hub.retention.partition_size, ByteSize::mebibytes(32));
    });
}

#[test]
fn a_numeric_environment_variable_is_accepted_for_a_string_setting() {
    with_file(EXAMPLE, |jail, file| {
        jail.set_env("ROOST_NODE__ZONE", "01");
        jail.set_env("ROOST_NODE__CONSENSUS_THREADS", "3");
        jail.set_env("ROOST_NODE__BATCH_SCHEDULING", "false");
        jail.set_env("ROOST_MQTT__PLAINTEXT_LISTEN", "10.0.0.1:1883");
        let config = NodeConfig::load(file).unwrap();
        assert_eq!(config.node.zone.unwrap().to_string(), "01");
        assert_eq!(config.node.consensus_threads.unwrap().get(), 3);
        assert_eq!(config.node.batch_scheduling, Some(false));
        assert_eq!(config.mqtt.plaintext_listen[0].port(), 1883);
    });
}

#[test]
fn background_work_yields_at_ten_seconds_at_the_latest() {
    with_file(EXAMPLE, |jail, file| {
        for (text, millis) in [("0s", 0), ("10s", 10_000)] {
            jail.set_env("ROOST_NODE__BACKGROUND_YIELD_LATENCY", text);
            let node = NodeConfig::load(file).unwrap().node;
            assert_eq!(node.background_yield_latency.unwrap().as_millis(), millis);
        }
        jail.set_env("ROOST_NODE__BACKGROUND_YIELD_LATENCY", "25m");
        let error = NodeConfig::load(file).unwrap_err().to_string();
        assert!(error.contains("node.background_yield_latency"), "{error}");
        assert!(error.contains("at most 10s"), "{error}");
    });
}

#[test]
fn an_unknown_key_is_an_error_that_names_it() {
    for (section, line) in [
        ("[storage]", "[storage]\ndirr = \"/x\""),
        ("[hub.retention]", "[hub.retention]\nages = \"1day\""),
        ("[mqtt]", "[mqtt]\nlisten_on = \"0.0.0.0:1\""),
        ("[log]", "[log]\nformt = \"json\""),
    ] {
        let key = line.lines().nth(1).unwrap().split(' ').next().unwrap();
        with_file(&EXAMPLE.replace(section, line), |_, file| {
            let error = NodeConfig::load(file).unwrap_err().to_string();
            assert!(error.contains(key), "{error}");
        });
    }
    with_file(EXAMPLE, |jail, file| {
        jail.set_env("ROOST_MQTT__PORT", "1");
        let error = NodeConfig::load(file).unwrap_err().to_string();
        assert!(error.contains("port"), "{error}");
        jail.clear_env();
        jail.set_env("ROOST_LOGS__FORMAT", "json");
        let error = NodeConfig::load(file).unwrap_err().to_string();
        assert!(error.starts_with("ROOST_LOGS__FORMAT: logs "), "{error}");
    });
}

#[test]
fn a_hub_has_1_to_128_partitions() {
    for (partitions, is_valid) in [
        (0, false),
        (1, true),
        (MAX_PARTITIONS, true),
        (MAX_PARTITIONS + 1, false),
    ] {
        let line = format!("partitions = {partitions}");
        with_file(
            &EXAMPLE.replacen("# partitions = 4", &line, 1),
            |_, file| {
                let loaded = NodeConfig::load(file);
                assert_eq!(loaded.is_ok(), is_valid, "{partitions}");
            },
        );
    }
}

#[test]
fn values_out_of_range_are_errors_that_name_the_key() {
    for (from, to, key) in [
        ("node_id = 1 ", "node_id = 0 ", "cluster.node_id"),
        ("id = 2, address", "id = 1, address", "cluster.peers"),
        ("10.0.0.2:7600", "10.0.0.1:7600", "cluster.peers"),
        ("10.0.0.2:7600", "10.0.0.2", "cluster.peers"),
        ("node_id = 1 ", "node_id = 4 ", "cluster.advertise"),
        ("policies_file = \"policies.toml\"", "", "hub.policies_file"),
        ("# replication = 3", "replication = 0", "hub.replication"),
        (
            "# max_twin_depth = 10",
            "max_twin_depth = 33",
            "limits.max_twin_depth",
        ),
        ("# partitions = 4", "partitions = 129", "hub.partitions"),
        ("# partitions = 4", "partitions = 0", "hub.partitions"),
        ("# age = \"1day\"", "age = \"1s\"", "hub.retention.age"),
        (
            "# partition_size = \"0 B\"",
            "partition_size = 5",
            "hub.retention.partition_size",
        ),
        ("[log]", "[log]\nfilter = \"a=b=c\"", "log.filter"),
    ] {
        assert!(EXAMPLE.contains(from), "{from}");
        with_file(&EXAMPLE.replacen(from, to, 1), |_, file| {
            let error = NodeConfig::load(file).unwrap_err().to_string();
            assert!(error.starts_with(key), "{to}: {error}");
        });
    }
}

#[test]
fn a_node_outside_the_founding_list_needs_an_address_of_its_own() {
    let joining = EXAMPLE
        .replacen("node_id = 1 ", "node_id = 4 ", 1)
        .replacen(
            "# advertise = \"10.0.0.1:7600\"",
            "advertise = \"10.0.0.4:7600\"",
            1,
        );
    with_file(&joining, |_, file| {
        let config = NodeConfig::load(file).unwrap();
        assert_eq!(config.cluster.advertised(), "10.0.0.4:7600");
    });
}

#[test]
fn the_error_for_a_missing_file_suggests_the_example() {
    let error = NodeConfig::load(Path::new("/no/such/node.toml"))
        .unwrap_err()
        .to_string();
    assert!(error.contains("/no/such/node.toml") && error.contains("roost config example"));
}

#[test]
fn addresses_are_host_and_port() {
    use super::cluster::is_host_and_port;
    for good in [
        "h:1",
        "10.0.0.1:7600",
        "[::1]:7600",
        "node-1.example.com:65535",
    ] {
        assert!(is_host_and_port(good), "{good}");
    }
    for bad in ["", "h", ":1", "h:0", "h:65536", "::1:7600", "a b:1", "h:x"] {
        assert!(!is_host_and_port(bad), "{bad}");
    }
}

/// Returns the error for the example with `from` replaced by `to`.
fn load_error(from: &str, to: &str) -> String {
    assert!(EXAMPLE.contains(from), "{from}");
    let mut error = String::new();
    with_file(&EXAMPLE.replacen(from, to, 1), |_, file| {
        error = NodeConfig::load(file).unwrap_err().to_string();
    });
    error
}

#[test]
fn errors_use_setting_names_and_no_rust_types() {
    for (from, to, expected) in [
        (
            "\"0.0.0.0:7600\"",
            "\"localhost:7600\"",
            "cluster.listen is `localhost:7600`, which is not an IP address with a port",
        ),
        (
            "[mqtt]",
            "[mqtt]\nworkers = \"two\"",
            "mqtt.workers is `two`, and should be a whole number",
        ),
        (
            "# listen = [\"0.0.0.0:8883\"]",
            "listn = []",
            "mqtt.listn is not a setting; did you mean `listen`?",
        ),
        (
            "# format = \"text\"",
            "format = \"jsn\"",
            "log.format cannot be `jsn`; it is one of text, json",
        ),
        (
            "# session_grace = \"10s\"",
            "session_grace = 10",
            "sessions.session_grace is wrong: `10` lacks a unit: write for example `10s`",
        ),
        ("node_id = 1 ", "", "cluster lacks `node_id`"),
    ] {
        let error = load_error(from, to);
        assert!(error.contains(expected), "{error}");
        assert!(error.contains("node.toml: "), "{error}");
        for jargon in ["default.", "sequence", "usize", "TOML source"] {
            assert!(!error.contains(jargon), "{error}");
        }
    }
    with_file(EXAMPLE, |jail, file| {
        jail.set_env("ROOST_CLUSTER__LISTEN", "everywhere");
        let error = NodeConfig::load(file).unwrap_err().to_string();
        assert!(error.starts_with("ROOST_CLUSTER__LISTEN: "), "{error}");
    });
}

#[test]
fn the_kafka_listener_is_off_by_default_and_refuses_zeros() {
    with_file(EXAMPLE, |jail, file| {
        let port = || NodeConfig::load(file).unwrap().kafka.client_port();
        assert_eq!(port(), None);
        jail.set_env("ROOST_KAFKA__LISTEN", "0.0.0.0:9093");
        assert_eq!(port(), Some(9093));
        jail.set_env("ROOST_KAFKA__ADVERTISED_PORT", "19093");
        assert_eq!(port(), Some(19093));
    });
    for key in ["advertised_port", "max_connections"] {
        let error = load_error("[kafka]", &format!("[kafka]\n{key} = 0"));
        assert!(
            error.contains(key) && error.contains("at least 1"),
            "{error}"
        );
    }
}

#[test]
fn a_single_value_is_accepted_for_a_list() {
    let file = EXAMPLE.replacen("# listen = [\"0.0.0.0:443\"]", "listen = \"[::]:443\"", 1);
    with_file(&file, |jail, file| {
        jail.set_env("ROOST_MQTT__LISTEN", "0.0.0.0:18883, [::]:18883");
        jail.set_env("ROOST_AMQP__LISTEN", "0.0.0.0:15671");
        jail.set_env("ROOST_PROXY__FROM", "10.0.0.0/8");
        let config = NodeConfig::load(file).unwrap();
        let ports = |listen: &[std::net::SocketAddr]| -> Vec<u16> {
            listen.iter().map(std::net::SocketAddr::port).collect()
        };
        assert_eq!(ports(&config.mqtt.listen), [18883, 18883]);
        assert_eq!(ports(&config.amqp.listen), [15671]);
        assert_eq!(ports(&config.https.listen), [443]);
        assert_eq!(config.proxy.from.len(), 1);
    });
}

#[test]
fn a_duration_with_an_ambiguous_unit_is_rejected() {
    let grace = "# session_grace = \"10s\"";
    let age = "# age = \"1day\"";
    for (from, to, expected) in [
        (
            grace,
            "session_grace = \"30M\"",
            "session_grace is wrong: `30M` may mean",
        ),
        (
            grace,
            "session_grace = \"30M\"",
            "write `30min`, or for example `30days`",
        ),
        (
            grace,
            "session_grace = \"7\"",
            "session_grace is wrong: `7` lacks a unit",
        ),
        (
            grace,
            "session_grace = true",
            "should be a duration such as \"90s\"",
        ),
        (
            age,
            "age = \"30M\"",
            "hub.retention.age is wrong: `30M` may mean",
        ),
        (
            age,
            "age = \"30M\"",
            "write `30min`, or for example `30days`",
        ),
        (
            age,
            "age = 7",
            "hub.retention.age is wrong: `7` lacks a unit",
        ),
        (
            age,
            "age = \"7\"",
            "hub.retention.age is wrong: `7` lacks a unit",
        ),
        (
            age,
            "age = true",
            "hub.retention.age is true, and should be a duration such as",
        ),
    ] {
        let error = load_error(from, to);
        assert!(error.contains(expected), "{to}: {error}");
    }
    // A size is not a duration.
    let size = EXAMPLE.replacen(
        "# partition_size = \"0 B\"",
        "partition_size = \"30 MiB\"",
        1,
    );
    with_file(&size, |_, file| {
        NodeConfig::load(file).unwrap();
    });
}

#[test]
fn a_leading_tilde_expands_to_the_home_folder() {
    let file = EXAMPLE.replacen("/var/lib/roost", "~/roost", 1);
    with_file(&file, |jail, file| {
        jail.set_env("HOME", "/home/olga");
        let config = NodeConfig::load(file).unwrap();
        assert_eq!(config.storage.dir, PathBuf::from("/home/olga/roost"));
        // Earlier releases created a literal `~` folder.
        let older = jail.directory().join("~/roost");
        std::fs::create_dir_all(&older).unwrap();
        assert_eq!(NodeConfig::load(file).unwrap().storage.dir, older);
    });
    let error = load_error("/var/lib/roost", "~olga/roost");
    assert!(error.contains("write the whole path"), "{error}");
}

#[test]
fn windows_encodings_load_and_typographic_characters_are_reported() {
    let windows = format!("\u{feff}{}", EXAMPLE.replace('\n', "\r\n"));
    let utf16: Vec<u8> = windows.encode_utf16().flat_map(u16::to_le_bytes).collect();
    for bytes in [windows.into_bytes(), utf16] {
        with_file("", |_, file| {
            std::fs::write(file, &bytes).unwrap();
            assert_eq!(NodeConfig::load(file).unwrap().cluster.node_id, 1);
        });
    }
    let error = load_error("dir = \"/var/lib/roost\"", "dir =\u{a0}\"/var/lib/roost\"");
    assert!(error.contains("no-break space"), "{error}");
    let error = load_error("dir = \"/var/lib/roost\"", "dir = “/var/lib/roost”");
    assert!(error.contains("typographic quotes"), "{error}");
    let line = EXAMPLE
        .lines()
        .position(|line| line.starts_with("dir ="))
        .unwrap()
        + 1;
    assert!(error.contains(&format!("line {line}: ")), "{error}");
}

#[test]
fn an_unknown_variable_is_reported_with_a_suggestion() {
    with_file(EXAMPLE, |jail, file| {
        jail.set_env("ROOST_LOG_FORMAT", "json");
        jail.set_env("ROOST_CONFIGURATION", "/etc/node.toml");
        jail.set_env("ROOST_DATA", "/data");
        jail.set_env("ROOST_LOG__FILTER", "warn");
        let config = NodeConfig::load(file).unwrap();
        let commands = ["ROOST_CONFIG".to_owned(), "ROOST_DATA".to_owned()];
        let warnings = unknown_variables(&config, &commands);
        assert_eq!(
            warnings,
            [
                "the variable ROOST_CONFIGURATION is unknown; did you mean ROOST_CONFIG?",
                "the variable ROOST_LOG_FORMAT is unknown; did you mean ROOST_LOG__FORMAT?",
            ]
        );
    });
}

#[test]
fn the_log_format_is_read_from_an_invalid_configuration() {
    let format = |text: &str| {
        let mut found = None;
        with_file(text, |_, file| {
            assert!(NodeConfig::load(file).is_err());
            found = Some(NodeConfig::log_format(file));
        });
        found
    };
    assert_eq!(format("[log]\nformat = \"json\"\n"), Some(LogFormat::Json));
    assert_eq!(format("[log\n"), Some(LogFormat::Text));
}
