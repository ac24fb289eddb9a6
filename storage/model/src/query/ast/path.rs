//! Paths to values in a row.

/// A non-empty sequence of field names, starting at the row's root.
#[derive(Debug, Clone, PartialEq, Eq, Hash, PartialOrd, Ord)]
pub struct Path {
    names: Vec<String>,
}

impl Path {
    /// Returns `None` if `names` is empty.
    pub fn new(names: Vec<String>) -> Option<Self> {
        (!names.is_empty()).then_some(Self { names })
    }

    pub(crate) fn of_tag(name: &str) -> Self {
        let names = vec!["tags".to_owned(), name.to_owned()];
        Self { names }
    }

    /// Returns the names, from the root down.
    pub fn names(&self) -> &[String] {
        &self.names
    }

    pub(crate) fn last(&self) -> &str {
        self.names.last().map_or("", String::as_str)
    }

    /// Returns the index of the column that this path names, if the path has a single segment.
    pub(in crate::query) fn column_index(&self, columns: &[String]) -> Option<usize> {
        match self.names() {
            [name] => columns.iter().position(|column| column == name),
            _ => None,
        }
    }
}
