//! The minimum Rust version. The root manifest defines it, scripts read it from there, and two pages repeat it.

use std::path::Path;

use super::member::manifest;
use super::tree;

/// Returns each version that `text` gives as "Rust VERSION or newer".
fn stated_minimums(text: &str) -> Vec<&str> {
    let words = Vec::from_iter(text.split_whitespace());
    let versions = words.windows(4).filter_map(|phrase| match phrase {
        ["Rust", version, "or", last] if last.starts_with("newer") => Some(*version),
        _ => None,
    });
    versions
        .filter(|version| version.starts_with("1."))
        .collect()
}

#[test]
fn every_file_states_the_minimum_rust_version_of_the_manifest() {
    let root = manifest(Path::new(""));
    let minimum = root["workspace"]["package"]["rust-version"]
        .as_str()
        .expect("rust-version is a string");
    for path in tree::text_files() {
        let text = std::fs::read_to_string(tree::root().join(&path)).unwrap_or_default();
        let stated = stated_minimums(&text);
        let must_state = path == Path::new("README.md") || path == Path::new("CONTRIBUTING.md");
        assert!(
            stated.iter().all(|version| *version == minimum),
            "{} asks for Rust {stated:?}, and Cargo.toml for {minimum}",
            path.display()
        );
        assert!(
            !must_state || !stated.is_empty(),
            "{} must say \"Rust {minimum} or newer\"",
            path.display()
        );
    }
}
