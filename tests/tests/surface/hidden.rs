//! Finds what `#[doc(hidden)]` covers. The functions take code whose comments and literals are blanked.

use std::path::{Path, PathBuf};

use roost_house::function::block_end;

const HIDDEN: &str = "#[doc(hidden)]";

/// Returns the attributes and the visibility of the item whose keyword is at `start`.
pub(crate) fn attributes(code: &str, start: usize) -> &str {
    code[..start]
        .rsplit([';', '{', '}'])
        .next()
        .unwrap_or_default()
}

/// Returns whether the item at `start` is hidden, itself or by an inline module around it.
pub(crate) fn is_hidden(code: &str, start: usize) -> bool {
    attributes(code, start).contains(HIDDEN)
        || hidden_modules(code).any(|(_, end)| {
            code[end..].starts_with('{') && end < start && block_end(code, end) > Some(start)
        })
}

/// Returns the paths, without an extension, of the hidden modules that `file` declares and that have their own files.
pub(crate) fn hidden_files(file: &Path, code: &str) -> Vec<PathBuf> {
    let folder = if file.ends_with("lib.rs") {
        file.with_file_name("")
    } else {
        file.with_extension("")
    };
    hidden_modules(code)
        .filter(|(_, end)| code[*end..].starts_with(';'))
        .map(|(name, _)| folder.join(name))
        .collect()
}

/// Returns the name of each hidden module, and the position of the `;` or `{` after it.
fn hidden_modules(code: &str) -> impl Iterator<Item = (&str, usize)> {
    code.match_indices("pub mod ")
        .filter(|(start, _)| attributes(code, *start).contains(HIDDEN))
        .filter_map(|(start, keyword)| {
            let name = start + keyword.len();
            let end = name + code[name..].find([';', '{'])?;
            Some((code[name..end].trim(), end))
        })
}
