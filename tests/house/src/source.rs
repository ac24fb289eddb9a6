//! Source files without their inline tests, as the length limits measure them.

use std::path::{Path, PathBuf};

use super::function::{self, Function};
use super::{lexer, tree};

/// One file below some crate's `src/`, excluding tests.
#[derive(Debug)]
pub struct Source {
    /// Path relative to the root.
    pub path: PathBuf,
    /// Lines that are not part of an inline test module.
    pub lines: usize,
    /// Functions outside of inline tests.
    pub functions: Vec<Function>,
}

impl Source {
    /// Every file of every crate that is not a test.
    pub fn all() -> Vec<Source> {
        tree::rust_files()
            .iter()
            .filter(|path| !is_test(path))
            .map(|p| Source::read(p))
            .collect()
    }

    fn read(path: &Path) -> Source {
        let text = std::fs::read_to_string(tree::root().join(path))
            .unwrap_or_else(|error| panic!("cannot read {}: {error}", path.display()));
        Source::of(path, &text)
    }

    fn of(path: &Path, text: &str) -> Source {
        let blanked = lexer::blank(text);
        let (kept, removed) = without_inline_tests(&blanked);
        Source {
            path: path.to_path_buf(),
            lines: text.lines().count() - removed,
            functions: function::functions(path, &kept),
        }
    }
}

/// A file's product code and its test code; comments and literals are blank in both.
#[derive(Debug)]
pub struct SplitSource {
    /// Path relative to the root.
    pub path: PathBuf,
    pub product: String,
    pub tests: String,
}

impl SplitSource {
    /// Returns every Rust file. All of `chaos` counts as test code.
    pub fn all() -> Vec<Self> {
        let mut files = Self::all_with_chaos_as_product();
        for file in &mut files {
            if file.path.starts_with("chaos") {
                file.tests += &std::mem::take(&mut file.product);
            }
        }
        files
    }

    /// Returns every Rust file. Only the tests of `chaos` count as test code.
    pub fn all_with_chaos_as_product() -> Vec<Self> {
        let of = |path: PathBuf| {
            let text = std::fs::read_to_string(tree::root().join(&path))
                .unwrap_or_else(|error| panic!("cannot read {}: {error}", path.display()));
            Self::of(path, &text)
        };
        tree::rust_files().into_iter().map(of).collect()
    }

    /// The modules that the file declares as `#[cfg(test)] mod name;`, as paths without an extension.
    pub fn test_modules(&self) -> impl Iterator<Item = PathBuf> {
        let folder = if self.path.ends_with("lib.rs") {
            self.path.with_file_name("")
        } else {
            self.path.with_extension("")
        };
        let declarations = self.tests.split(" mod ").skip(1);
        let names =
            declarations.filter_map(|rest| rest.split_whitespace().next()?.strip_suffix(';'));
        names.map(move |name| folder.join(name))
    }

    pub fn of(path: PathBuf, text: &str) -> Self {
        let blanked = lexer::blank(text);
        let (product, tests) = if is_test(&path) {
            (String::new(), blanked)
        } else {
            let (product, _) = without_inline_tests(&blanked);
            // The test code is everything that was blanked in the product code.
            let tests = blanked.bytes().zip(product.bytes());
            let tests = tests.map(|(all, kept)| if all == kept { b' ' } else { all });
            let tests = String::from_utf8_lossy(&tests.collect::<Vec<_>>()).into_owned();
            (product, tests)
        };
        Self {
            path,
            product,
            tests,
        }
    }
}

/// Whether a name occurs as a word of its own.
pub fn names(text: &str, word: &str) -> bool {
    let is_part = |char: char| char.is_alphanumeric() || char == '_';
    text.match_indices(word).any(|(at, _)| {
        let before = text[..at].chars().next_back();
        let after = text[at + word.len()..].chars().next();
        !before.is_some_and(is_part) && !after.is_some_and(is_part)
    })
}

/// Test code lives in `tests/` folders and in `tests.rs` files.
fn is_test(path: &Path) -> bool {
    let in_tests_folder = path.iter().skip(1).any(|part| part == "tests");
    in_tests_folder || path.file_name().is_some_and(|name| name == "tests.rs")
}

/// Blanks the items under `#[cfg(test)]` and counts the lines that they span.
fn without_inline_tests(blanked: &str) -> (String, usize) {
    const MARK: &str = "#[cfg(test)]";
    let mut kept = blanked.to_owned();
    let mut removed = 0;
    let mut from = 0;
    while let Some(offset) = kept[from..].find(MARK) {
        let start = from + offset;
        from = start + MARK.len();
        if let Some(end) = item_end(&kept, from) {
            removed += kept[start..end].matches('\n').count() + 1;
            let blank: String = kept[start..end]
                .chars()
                .map(|c| if c == '\n' { '\n' } else { ' ' })
                .collect();
            kept.replace_range(start..end, &blank);
        }
    }
    (kept, removed)
}

/// The end of the item at `from`: its semicolon or its block. `None` for a field or a variant.
fn item_end(blanked: &str, from: usize) -> Option<usize> {
    let mut depth = 0;
    for (offset, character) in blanked[from..].char_indices() {
        match character {
            '(' | '[' => depth += 1,
            ')' | ']' => depth -= 1,
            ';' if depth == 0 => return Some(from + offset + 1),
            '{' => return function::block_end(blanked, from + offset),
            '}' => break,
            _ => {}
        }
    }
    None
}

#[test]
fn inline_tests_count_neither_as_lines_nor_as_functions() {
    let text = "fn kept() {}\n\n#[cfg(test)]\nmod tests {\n    fn gone() {}\n}\n";
    let source = Source::of(Path::new("a.rs"), text);
    assert_eq!(source.lines, 2);
    assert_eq!(source.functions.len(), 1);
}

#[test]
fn inline_tests_are_split_from_product_code() {
    let product = names("fn kept() { MAX }", "MAX") && !names("fn kept() { MAXIMUM }", "MAX");
    assert!(product);
    let halves = SplitSource::all();
    let limits = halves
        .iter()
        .find(|halves| halves.path.ends_with("storage/model/src/limits.rs"))
        .unwrap();
    assert!(names(&limits.product, "MAX_ID_CHARS") && !names(&limits.tests, "MAX_ID_CHARS"));
    assert!(names(&limits.tests, "assert_eq") && !names(&limits.product, "assert_eq"));
}

#[test]
fn a_module_that_is_declared_for_tests_only_is_found() {
    let text = "mod kept;\n#[cfg(test)]\nmod samples;\n#[cfg(test)]\nmod tests {}";
    for (file, module) in [("src/lib.rs", "src/samples"), ("src/a.rs", "src/a/samples")] {
        let found = Vec::from_iter(SplitSource::of(file.into(), text).test_modules());
        assert_eq!(found, [Path::new(module)]);
    }
}
