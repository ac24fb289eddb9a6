//! The summary that `roost dev` prints once the cluster serves.

use std::fmt;
use std::net::Ipv4Addr;
use std::path::Path;
use std::time::Duration;

use roost::output::{Paint, Table};

use super::nodes;
use super::settings::Settings;
use super::{LINK_LIFETIME, Manifest, sign_in_link};
use crate::style;

/// The human-readable counterpart of `dev.json`.
#[derive(Debug)]
pub(super) struct Summary<'a> {
    pub(super) manifest: &'a Manifest,
    pub(super) settings: &'a Settings,
    pub(super) directory: &'a Path,
    pub(super) listen: Option<Ipv4Addr>,
    pub(super) plaintext: bool,
    pub(super) elapsed: Duration,
}

/// Returns the name by which this program was invoked.
pub(super) fn program() -> String {
    std::env::args()
        .next()
        .unwrap_or_else(|| "roost".to_owned())
}

/// Returns the command that starts a node again.
pub(super) fn restart_command(config: &Path) -> String {
    format!(
        "{} node --config {}",
        program(),
        relative_to_cwd(config).display()
    )
}

/// Returns `path` relative to the current folder, if it is inside it.
fn relative_to_cwd(path: &Path) -> &Path {
    match std::env::current_dir() {
        Ok(cwd) => path.strip_prefix(cwd).unwrap_or(path),
        Err(_) => path,
    }
}

impl fmt::Display for Summary<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let paint = Paint::stdout();
        let Self {
            manifest,
            settings,
            directory,
            listen,
            plaintext,
            elapsed,
        } = self;
        writeln!(
            f,
            "{} hub {} on {}, ready after {:.1} s\n",
            paint.good("Roost serves"),
            paint.strong(&settings.hub),
            style::count(manifest.nodes.len(), "node", "nodes"),
            elapsed.as_secs_f64()
        )?;
        let program = program();
        writeln!(f, "{}", node_table(manifest, directory))?;
        if let Some(address) = listen {
            writeln!(f, "  Node 1 accepts clients at {address}.\n")?;
        }
        if *plaintext {
            writeln!(
                f,
                "  Every node accepts MQTT without TLS at port {}.\n",
                nodes::PLAINTEXT_PORT
            )?;
        }
        let strings = &manifest.connection_strings;
        for (label, string) in [
            ("owner  ", &strings.iothubowner),
            ("service", &strings.service),
            ("device ", &strings.device),
            ("events ", &manifest.event_hub),
        ] {
            writeln!(f, "  {}  {string}", paint.name(label))?;
        }
        writeln!(
            f,
            "  {}  {}",
            paint.name("CA     "),
            relative_to_cwd(&manifest.ca).display()
        )?;
        let manifest_path = directory.join("dev.json");
        writeln!(
            f,
            "  {}  {}\n",
            paint.name("all    "),
            relative_to_cwd(&manifest_path).display()
        )?;
        write_dashboard(f, manifest)?;
        if settings.is_trial {
            return write_trial_steps(f, directory);
        }
        writeln!(f, "Next, in another terminal{}:", data_hint(directory))?;
        writeln!(f, "  {program} device create thermostat-1")?;
        writeln!(f, "  {program} device connection-string thermostat-1")?;
        writeln!(f, "  {program} monitor-events")?;
        writeln!(f, "  {program} simulate --devices 20\n")?;
        writeln!(
            f,
            "Clients trust the CA with SSL_CERT_FILE={0} (Python) or NODE_EXTRA_CA_CERTS={0} (Node.js); in the C SDK set \
             OPTION_TRUSTED_CERT to its text.",
            relative_to_cwd(&manifest.ca).display()
        )?;
        writeln!(f, "Ctrl-C stops all nodes; the data stays.")
    }
}

fn write_trial_steps(f: &mut fmt::Formatter<'_>, directory: &Path) -> fmt::Result {
    let program = program();
    let directory = directory.display();
    writeln!(
        f,
        "This is a trial: the hub cannot connect to any server. In another terminal:"
    )?;
    // A connection string in the environment would select the original hub.
    writeln!(
        f,
        "  unset ROOST_CONNECTION_STRING ROOST_CA; export ROOST_DATA={directory}"
    )?;
    writeln!(f, "  {program} device list\n")?;
    writeln!(
        f,
        "Ctrl-C stops it. Delete {directory} afterwards: it holds the keys of the original hub."
    )
}

fn write_dashboard(f: &mut fmt::Formatter<'_>, manifest: &Manifest) -> fmt::Result {
    let url = manifest.dashboard_url(&manifest.hostname);
    let (Some(url), Ok(owner)) = (url, manifest.connection_strings.iothubowner.parse()) else {
        return writeln!(
            f,
            "There is no dashboard: port 8600 and those after it are in use.\n"
        );
    };
    let link = sign_in_link(&url, &[owner], LINK_LIFETIME);
    let program = program();
    writeln!(
        f,
        "Dashboard (signs in for five minutes; `{program} dashboard` prints a new link):"
    )?;
    writeln!(f, "  {}\n", Paint::stdout().strong(&link))
}

fn node_table(manifest: &Manifest, directory: &Path) -> Table {
    let mut table = Table::new([
        "node",
        "address",
        "mqtt",
        "amqp",
        "https",
        "kafka",
        "metrics",
        "process",
        "start it again",
    ])
    .indented(2);
    for node in &manifest.nodes {
        let port = |port: Option<u16>| port.map_or("-".to_owned(), |port| port.to_string());
        table.row([
            node.id.to_string(),
            node.address.to_string(),
            port(node.mqtt),
            port(node.amqp),
            port(node.https),
            port(node.kafka),
            port(node.metrics),
            node.pid.to_string(),
            restart_command(&nodes::config_of(directory, node.id)),
        ]);
    }
    table
}

/// Returns a hint to set `ROOST_DATA`, unless `directory` is the default that commands find by themselves.
fn data_hint(directory: &Path) -> String {
    let default = std::path::absolute(super::DEFAULT_DATA).ok();
    if default.as_deref() == Some(directory) {
        String::new()
    } else {
        format!(" (export ROOST_DATA={})", directory.display())
    }
}
