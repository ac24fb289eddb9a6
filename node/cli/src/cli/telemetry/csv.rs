//! The CSV files of `roost telemetry`. The dashboard's `export.ts` writes the same file of messages as
//! `--spreadsheet --field-columns`.

use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::io::IsTerminal as _;

use anyhow::ensure;
use clap::Args;
use roost::output::{lines, out};
use roost_admin::telemetry::SeriesPoint;
use roost_model::SystemProperty;
use roost_model::telemetry::{csv_cell, spreadsheet_cell};
use serde_json::{Map, Value};

/// The columns of a message. Programs read them by position, so new ones go last.
const COLUMNS: [&str; 8] = [
    "time",
    "sequenceNumber",
    "properties",
    "body",
    "bodyBase64",
    "creationTime",
    "component",
    "systemProperties",
];
/// Rarer fields are only in the column with the body.
const MAX_FIELD_COLUMNS: usize = 100;
/// The maximum size of the rows that wait for the header.
const MAX_PENDING_BYTES: usize = 512 << 20;
/// The approximate memory that a pending field takes, without its text.
const FIELD_OVERHEAD_BYTES: usize = 100;

/// Prints rows to standard output.
#[derive(Debug, Clone, Copy)]
pub(in crate::cli) struct CsvWriter {
    is_for_spreadsheet: bool,
    is_terminal: bool,
    has_decimal_comma: bool,
}

/// The option for spreadsheets in languages that write 1,5.
#[derive(Debug, Clone, Copy, Args)]
pub(in crate::cli) struct DecimalComma {
    /// Print CSV with decimal commas, and with semicolons between the cells
    #[arg(long, conflicts_with = "json")]
    pub(in crate::cli) decimal_comma: bool,
}

/// Prints a row for each message.
#[derive(Debug)]
pub(super) struct MessageTable {
    writer: CsvWriter,
    has_field_columns: bool,
    has_header: bool,
    /// The rows that wait until all fields are known: the cells of [`COLUMNS`], and the cell of each field.
    pending: Vec<(String, BTreeMap<String, String>)>,
    pending_bytes: usize,
    /// The number of pending rows that have each field.
    field_counts: BTreeMap<String, usize>,
}

impl CsvWriter {
    pub(in crate::cli) fn new(is_for_spreadsheet: bool, comma: DecimalComma) -> Self {
        Self {
            has_decimal_comma: comma.decimal_comma,
            is_for_spreadsheet,
            is_terminal: std::io::stdout().is_terminal(),
        }
    }

    pub(in crate::cli) fn header<'a>(self, names: impl IntoIterator<Item = &'a str>) {
        if self.is_for_spreadsheet && !self.is_terminal {
            // Without a byte order mark, Excel does not read the file as UTF-8.
            out!("\u{feff}");
        }
        self.row(&Vec::from_iter(names.into_iter().map(Value::from)));
    }

    pub(in crate::cli) fn row(self, values: &[Value]) {
        self.print_line(&self.cells(values));
    }

    pub(super) fn point(self, point: &SeriesPoint, aggregates: &[&str]) -> anyhow::Result<()> {
        let json = serde_json::to_value(point)?;
        let names = ["time", "field"].iter().chain(aggregates);
        self.row(&Vec::from_iter(names.map(|name| or_empty(&json[*name]))));
        Ok(())
    }

    fn cells(self, values: &[Value]) -> String {
        let cell = |value: &Value| match value {
            Value::Number(number) if self.has_decimal_comma && number.is_f64() => {
                number.to_string().replace('.', ",")
            }
            _ if self.is_for_spreadsheet => spreadsheet_cell(value),
            Value::String(text) => csv_cell(text),
            _ => csv_cell(&value.to_string()),
        };
        Vec::from_iter(values.iter().map(cell)).join(self.separator())
    }

    fn separator(self) -> &'static str {
        if self.has_decimal_comma { ";" } else { "," }
    }

    /// Escapes control characters only for a terminal, so that redirected output keeps the device's text unchanged.
    fn print_line(self, line: &str) {
        if self.is_terminal {
            out!("{}\n", lines(line));
        } else if self.is_for_spreadsheet {
            out!("{line}\r\n");
        } else {
            out!("{line}\n");
        }
    }
}

impl MessageTable {
    pub(super) fn new(writer: CsvWriter, has_field_columns: bool) -> Self {
        Self {
            writer,
            has_field_columns,
            has_header: false,
            pending: Vec::new(),
            pending_bytes: 0,
            field_counts: BTreeMap::new(),
        }
    }

    /// Adds an event as the hub returns it. With field columns, nothing is printed before [`MessageTable::finish`].
    pub(super) fn add(&mut self, event: &Value) -> anyhow::Result<()> {
        let cells = self.writer.cells(&message_values(event));
        if !self.has_field_columns {
            if !std::mem::replace(&mut self.has_header, true) {
                self.writer.header(COLUMNS);
            }
            self.writer.print_line(&cells);
            return Ok(());
        }
        let mut fields = BTreeMap::new();
        for (name, value) in event["fields"].as_object().into_iter().flatten() {
            *self.field_counts.entry(name.clone()).or_default() += 1;
            let cell = self.writer.cells(&[or_empty(value)]);
            self.pending_bytes += name.len() + cell.len() + FIELD_OVERHEAD_BYTES;
            fields.insert(name.clone(), cell);
        }
        self.pending_bytes += cells.len();
        ensure!(
            self.pending_bytes <= MAX_PENDING_BYTES,
            "the messages exceed {} MiB: use a shorter range, or leave out --field-columns",
            MAX_PENDING_BYTES >> 20
        );
        self.pending.push((cells, fields));
        Ok(())
    }

    /// Prints what has not been printed yet.
    pub(super) fn finish(self) {
        if self.has_header {
            return;
        }
        let mut counted = Vec::from_iter(self.field_counts);
        if counted.len() > MAX_FIELD_COLUMNS {
            eprintln!("only the {MAX_FIELD_COLUMNS} most frequent fields have a column");
            counted.sort_by_key(|(_, count)| Reverse(*count));
            counted.truncate(MAX_FIELD_COLUMNS);
            counted.sort();
        }
        let titles = Vec::from_iter(counted.iter().map(|(name, _)| title(name)));
        let mut header = COLUMNS.to_vec();
        header.extend(titles.iter().map(String::as_str));
        self.writer.header(header);
        for (mut line, fields) in self.pending {
            for (name, _) in &counted {
                line.push_str(self.writer.separator());
                line.push_str(fields.get(name).map_or("", String::as_str));
            }
            self.writer.print_line(&line);
        }
    }
}

/// Returns the values of [`COLUMNS`].
fn message_values(event: &Value) -> [Value; COLUMNS.len()] {
    let system = &event["systemProperties"];
    let of_device: Map<String, Value> = SystemProperty::ALL
        .iter()
        .filter(|property| property.is_device_settable())
        .filter_map(|property| {
            Some((
                property.name().to_owned(),
                system.get(property.name())?.clone(),
            ))
        })
        .collect();
    let text = &event["bodyText"];
    [
        or_empty(&event["enqueuedTimeUtc"]),
        event["sequenceNumber"].clone(),
        event["properties"].clone(),
        or_empty(text),
        if text.is_null() {
            or_empty(&event["body"])
        } else {
            Value::from("")
        },
        or_empty(&system[SystemProperty::CreationTimeUtc.name()]),
        or_empty(&system[SystemProperty::Subject.name()]),
        Value::Object(of_device),
    ]
}

/// Returns the title of a field's column, which differs from those in [`COLUMNS`].
fn title(field: &str) -> String {
    let prefix = if COLUMNS.contains(&field) {
        "body."
    } else {
        ""
    };
    [prefix, field].concat()
}

fn or_empty(value: &Value) -> Value {
    if value.is_null() {
        Value::from("")
    } else {
        value.clone()
    }
}
