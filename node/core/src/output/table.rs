//! A table of plain text, columns aligned by their widest cell.

use std::borrow::Cow;
use std::fmt;

use super::one_line;

/// Rows under a header. Cells are escaped, so each stays on one line.
#[derive(Debug)]
pub struct Table {
    rows: Vec<Vec<String>>,
    indent: usize,
}

impl Table {
    pub fn new<const N: usize>(header: [&str; N]) -> Self {
        Self {
            rows: vec![header.map(str::to_owned).to_vec()],
            indent: 0,
        }
    }

    /// Creates a table whose columns are known only at run time. Each row must have one cell per column.
    pub fn with_header(header: Vec<String>) -> Self {
        Self {
            rows: vec![header],
            indent: 0,
        }
    }

    pub fn push(&mut self, cells: Vec<String>) {
        self.rows.push(cells);
    }

    /// Indents every row by `spaces`.
    pub fn indented(mut self, spaces: usize) -> Self {
        self.indent = spaces;
        self
    }

    pub fn row<const N: usize>(&mut self, cells: [String; N]) {
        self.rows.push(cells.to_vec());
    }
}

impl fmt::Display for Table {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let rows = self.rows.iter();
        let rows: Vec<Vec<Cow<'_, str>>> = rows
            .map(|row| row.iter().map(|cell| one_line(cell)).collect())
            .collect();
        let columns = rows.iter().map(Vec::len).max().unwrap_or(0);
        let widths: Vec<usize> = (0..columns)
            .map(|column| {
                let cells = rows.iter().filter_map(|row| row.get(column));
                cells.map(|cell| cell.chars().count()).max().unwrap_or(0)
            })
            .collect();
        for row in &rows {
            let mut line = " ".repeat(self.indent);
            for (cell, width) in row.iter().zip(&widths) {
                line.push_str(&format!("{cell:<width$}  "));
            }
            writeln!(f, "{}", line.trim_end())?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn columns_are_as_wide_as_their_widest_cell_and_lines_end_without_spaces() {
        let mut table = Table::new(["id", "address"]).indented(2);
        table.row(["1".to_owned(), "127.0.0.1".to_owned()]);
        table.row(["longer".to_owned(), String::new()]);
        assert_eq!(
            table.to_string(),
            "  id      address\n  1       127.0.0.1\n  longer\n"
        );
    }

    #[test]
    fn cells_are_escaped() {
        let mut table = Table::new(["id", "body"]);
        table.row(["a\nb".to_owned(), "\u{202e}c".to_owned()]);
        assert_eq!(table.to_string(), "id    body\na\\nb  \\u{202e}c\n");
    }
}
