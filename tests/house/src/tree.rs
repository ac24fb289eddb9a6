//! The files of the checkout.

use std::path::{Path, PathBuf};

/// Folders that hold no text of the project.
const SKIPPED: &[&str] = &[
    ".git",
    "target",
    "__pycache__",
    "node_modules",
    "roost-data",
    "venv",
    ".pytest_cache",
];

/// The workspace's root folder.
pub fn root() -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR"))
        .ancestors()
        .nth(2)
        .map(Path::to_path_buf)
        .unwrap_or_default()
}

/// Every Rust file, relative to the root.
pub fn rust_files() -> Vec<PathBuf> {
    let mut files = all_files();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "rs"));
    files
}

/// Every file that a person wrote, relative to the root. Lock files, pictures and built pages are written by tools.
pub fn text_files() -> Vec<PathBuf> {
    let mut files = all_files();
    files.retain(|path| {
        path.extension()
            .is_none_or(|extension| extension != "lock" && extension != "png")
    });
    files.retain(|path| !path.starts_with("api/http/ui/dist"));
    files
}

/// Every file, relative to the root.
pub fn all_files() -> Vec<PathBuf> {
    let root = root();
    // What `make package` writes includes the licences of other projects.
    let packages = root.join("dist");
    let mut files = Vec::new();
    let mut folders = vec![root.clone()];
    while let Some(folder) = folders.pop() {
        let entries = std::fs::read_dir(&folder)
            .unwrap_or_else(|error| panic!("cannot list {}: {error}", folder.display()));
        for entry in entries.filter_map(Result::ok) {
            let path = entry.path();
            let name = entry.file_name();
            let Ok(kind) = entry.file_type() else {
                continue;
            };
            let is_skipped = SKIPPED.iter().any(|skipped| name == *skipped) || path == packages;
            if kind.is_dir() && !is_skipped {
                folders.push(path);
            } else if kind.is_file()
                && let Ok(relative) = path.strip_prefix(&root)
            {
                files.push(relative.to_path_buf());
            }
        }
    }
    files.sort();
    files
}
