//! The page of node settings: the defaults that `roost config print` shows, and the doc comments of their fields.

use std::fmt::Write as _;

use toml::{Table, Value};

use super::roost;
use crate::fixture::scratch;
use crate::house::tree;

const INTRODUCTION: &str = "\
# Node settings

These are the keys of a node's configuration file. `roost config example` prints a file to begin with, and
`ROOST_SECTION__KEY` overrides a key. [settings.md](settings.md) explains the syntax, and lists the keys of `[limits]`.
";

/// The keys that have no default.
const REQUIRED: &str = r#"
[cluster]
node_id = 1
listen = "10.0.0.1:7600"
peers = [{ id = 1, address = "10.0.0.1:7600" }]
certificates = { ca = "/ca", certificate = "/certificate", key = "/key" }
[storage]
dir = "/data"
[hub]
name = "hub.example.com"
policies_file = "/policies"
[tls]
certificate = "/certificate"
key = "/key"
"#;

/// Keys whose default follows from other keys.
const DERIVED: &[(&str, &str)] = &[
    ("cluster.advertise", "its entry in `peers`"),
    ("mqtt.tunnel_socket", "`mqtt.sock` in `storage.dir`"),
    ("amqp.tunnel_socket", "`amqp.sock` in `storage.dir`"),
    ("kafka.advertised_port", "the listener's port"),
    ("mqtt.workers", WORKERS),
    ("https.workers", WORKERS),
];
const WORKERS: &str =
    "half of the cores, 1 to 16; `1` if `max_connections` or `max_handshakes` is set";

/// A field of a struct that is read from the file.
struct Field {
    name: String,
    /// The innermost type: `T` of `Vec<T>`.
    kind: String,
    doc: String,
}

struct Page {
    /// All Rust source of the workspace.
    source: String,
    text: String,
}

pub(super) fn page() -> String {
    let file = scratch("required.toml");
    std::fs::write(&file, REQUIRED).unwrap();
    let printed = roost(&["config", "print", "--config", file.to_str().unwrap()]);
    let mut files = tree::rust_files();
    files.retain(|path| {
        !["benches", "chaos", "tests"]
            .iter()
            .any(|other| path.starts_with(other))
    });
    let read = |path| std::fs::read_to_string(tree::root().join(path)).unwrap();
    let mut page = Page {
        source: files.iter().map(read).collect(),
        text: INTRODUCTION.to_owned(),
    };
    let mut defaults: Table = printed.parse().unwrap();
    defaults.remove("limits");
    page.describe(
        "",
        "NodeConfig",
        &defaults,
        Some(&REQUIRED.parse().unwrap()),
    );
    page.text
}

impl Page {
    /// Adds the table at `prefix`, and those below it.
    fn describe(&mut self, prefix: &str, kind: &str, defaults: &Table, required: Option<&Table>) {
        let fields = self.fields(kind);
        for key in defaults.keys() {
            assert!(
                fields.iter().any(|field| field.name == *key),
                "{kind} has no field {key}"
            );
        }
        let is_table = |field: &&Field| defaults.get(&field.name).is_some_and(Value::is_table);
        let (tables, keys): (Vec<_>, Vec<_>) = fields.iter().partition(is_table);
        if let Some(section) = prefix.strip_suffix('.') {
            let head = "| key | default | meaning |\n|---|---|---|";
            writeln!(self.text, "\n## `[{section}]`\n\n{head}").unwrap();
            for Field { name, doc, .. } in keys {
                let derived = DERIVED
                    .iter()
                    .find(|(key, _)| *key == format!("{prefix}{name}"));
                let default = match (derived, defaults.get(name)) {
                    _ if required.is_some_and(|keys| keys.contains_key(name)) => {
                        "required".to_owned()
                    }
                    (Some((_, text)), _) => (*text).to_owned(),
                    (None, Some(value)) => format!("`{value}`"),
                    (None, None) => "none".to_owned(),
                };
                writeln!(self.text, "| `{name}` | {default} | {doc} |").unwrap();
            }
        }
        for Field { name, kind, .. } in tables {
            let required = required.and_then(|keys| keys.get(name)?.as_table());
            let defaults = defaults[name].as_table().unwrap();
            self.describe(&format!("{prefix}{name}."), kind, defaults, required);
        }
    }

    /// The fields of the one struct of this name that derives `Deserialize`.
    fn fields(&self, kind: &str) -> Vec<Field> {
        let header = format!("struct {kind} {{");
        let starts = self.source.match_indices(&header).map(|(at, _)| at);
        let is_read = |&at: &usize| {
            self.source[..at]
                .rsplit("\n\n")
                .next()
                .unwrap()
                .contains("Deserialize")
        };
        let starts = Vec::from_iter(starts.filter(is_read));
        assert_eq!(starts.len(), 1, "expected one deserializable struct {kind}");
        let body = self.source[starts[0]..]
            .lines()
            .skip(1)
            .take_while(|line| *line != "}");
        let mut fields = Vec::new();
        let mut doc = Vec::new();
        let mut is_skipped = false;
        for line in body.map(str::trim) {
            if let Some(text) = line.strip_prefix("///") {
                doc.push(text.trim());
            } else if line.starts_with("#[serde(skip)") || line.starts_with("#[serde(skip,") {
                is_skipped = true;
            } else if let Some((name, kind)) = line
                .strip_suffix(',')
                .and_then(|line| line.split_once(": "))
            {
                let doc = std::mem::take(&mut doc).join(" ");
                if !std::mem::take(&mut is_skipped) {
                    fields.push(Field {
                        name: name.rsplit(' ').next().unwrap().to_owned(),
                        kind: kind
                            .trim_end_matches('>')
                            .rsplit(['<', ':'])
                            .next()
                            .unwrap()
                            .to_owned(),
                        doc: doc
                            .replace('|', "\\|")
                            .replace("[`", "`")
                            .replace("`]", "`"),
                    });
                }
            }
        }
        fields
    }
}
