//! A crate without examples sets `doctest = false` to save a run of rustdoc. Its first example must remove that line.

use super::member::Member;
use super::tree;

/// The languages of the code blocks that rustdoc does not compile.
const OTHER_LANGUAGES: &[&str] = &["text", "json", "toml", "sh"];

/// Returns the numbers of the lines that begin a fenced example, or include a file that may have one.
fn examples(code: &str) -> Vec<usize> {
    let mut found = Vec::new();
    let mut is_in_block = false;
    for (number, line) in (1..).zip(code.lines().map(str::trim)) {
        let comment = line.strip_prefix("///").or(line.strip_prefix("//!"));
        if let Some(language) = comment.and_then(|text| text.trim().strip_prefix("```")) {
            if !is_in_block && !OTHER_LANGUAGES.contains(&language) {
                found.push(number);
            }
            is_in_block = !is_in_block;
        } else if line.starts_with('#') && line.contains("[doc = include_str!") {
            found.push(number);
        }
    }
    found
}

#[test]
fn no_example_is_in_a_crate_that_skips_its_doctests() {
    let files = tree::rust_files();
    let mut violations = Vec::new();
    for member in Member::all().iter().filter(|member| !member.runs_doctests) {
        let sources = member.folder.join("src");
        for path in files.iter().filter(|path| path.starts_with(&sources)) {
            let code = std::fs::read_to_string(tree::root().join(path)).unwrap();
            for number in examples(&code) {
                violations.push(format!("{}:{number}", path.display()));
            }
        }
    }
    assert!(
        violations.is_empty(),
        "these examples never run; remove `doctest = false` from their crate's manifest: {violations:#?}"
    );
}

#[test]
fn an_example_is_told_from_a_diagram() {
    let lines = [
        "//! ```text",
        "//! a -> b",
        "//! ```",
        "    /// ```",
        "    /// assert!(true);",
        "    /// ```",
        "/// ```no_run",
        "/// ```",
        "// ```",
        "#[doc = include_str!(\"launch.rs\")]",
    ];
    assert_eq!(examples(&lines.join("\n")), [4, 7, 10]);
}
