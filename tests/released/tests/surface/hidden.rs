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
/// If the file hides itself, returns the folder of all its modules.
pub(crate) fn hidden_files(file: &Path, code: &str) -> Vec<PathBuf> {
    let folder = folder_of(file);
    if code.lines().any(|line| line == "#![doc(hidden)]") {
        return vec![folder];
    }
    hidden_modules(code)
        .filter(|(_, end)| code[*end..].starts_with(';'))
        .map(|(name, _)| folder.join(name))
        .collect()
}

/// Returns the names that `file` exports with a hidden `pub use`, each with the path of the child module that it is from.
pub(crate) fn hidden_exports(file: &Path, code: &str) -> Vec<(PathBuf, String)> {
    let mut exports = Vec::new();
    for (start, keyword) in code.match_indices("pub use ") {
        let statement = code[start + keyword.len()..]
            .split(';')
            .next()
            .unwrap_or_default();
        let mut words = statement
            .split(|c: char| !c.is_alphanumeric() && c != '_')
            .filter(|word| !["", "self"].contains(word));
        if let Some(child) = words.next()
            && attributes(code, start).contains(HIDDEN)
        {
            exports.extend(words.map(|name| (folder_of(file).join(child), name.to_owned())));
        }
    }
    exports
}

/// Returns the folder of the files of a module's children.
fn folder_of(file: &Path) -> PathBuf {
    if file.ends_with("lib.rs") {
        file.with_file_name("")
    } else {
        file.with_extension("")
    }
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
