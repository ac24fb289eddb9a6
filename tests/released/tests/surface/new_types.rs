//! New public types must be able to grow, because an exhaustive type is frozen once it is released.
//!
//! Types that are `#[doc(hidden)]`, defined in a hidden module or exported by a hidden `pub use`
//! are not offered and may be exhaustive.

use std::collections::BTreeMap;
use std::path::PathBuf;

use roost_house::{lexer, tree};

use crate::hidden::{attributes, hidden_exports, hidden_files, is_hidden};

/// Folders whose crates have no stable API.
const INTERNAL: [&str; 4] = ["api/amqp/fuzz", "benches", "node", "tests"];
/// One line for each released exhaustive type. Only names are compared, so a type may move to another file.
const RELEASED: &str = include_str!("../../released/483524f/exhaustive.txt");

#[test]
fn new_public_enums_and_structs_are_non_exhaustive() {
    let is_library = |path: &PathBuf| {
        !INTERNAL.iter().any(|folder| path.starts_with(folder))
            && path.iter().any(|part| part == "src")
    };
    let read = |path: PathBuf| {
        let source = std::fs::read_to_string(tree::root().join(&path)).unwrap();
        (path, source)
    };
    let sources = Vec::from_iter(tree::rust_files().into_iter().filter(is_library).map(read));
    let mut files_by_name = files_by_exhaustive_type(&sources);
    assert!(files_by_name.contains_key("Command"), "the scan is broken");
    files_by_name
        .retain(|name, files| files.len() > RELEASED.lines().filter(|line| line == name).count());
    assert!(
        files_by_name.is_empty(),
        "these new public types need #[non_exhaustive], #[doc(hidden)], a private field or pub(crate): {files_by_name:#?}"
    );
}

/// Returns the files that define an offered exhaustive type, by its name. `sources` has each file's path and text.
fn files_by_exhaustive_type(sources: &[(PathBuf, String)]) -> BTreeMap<String, Vec<&PathBuf>> {
    let mut modules = Vec::new();
    let mut exports = Vec::new();
    for (path, source) in sources {
        let code = lexer::blank(source);
        modules.extend(hidden_files(path, &code));
        exports.extend(hidden_exports(path, &code));
    }
    let mut files_by_name: BTreeMap<String, Vec<_>> = BTreeMap::new();
    for (path, source) in sources {
        let module = path.with_extension("");
        if modules.iter().any(|parent| module.starts_with(parent)) {
            continue;
        }
        for name in exhaustive_types(source) {
            let is_exported_hidden = exports
                .iter()
                .any(|(parent, export)| *export == name && module.starts_with(parent));
            if !is_exported_hidden {
                files_by_name.entry(name).or_default().push(path);
            }
        }
    }
    files_by_name
}

/// Returns the public enums, and public structs without a private field, that are neither hidden nor
/// `#[non_exhaustive]`.
///
/// The `unreachable_pub` lint ensures that every `pub` type is reachable from other crates.
fn exhaustive_types(source: &str) -> Vec<String> {
    // Without arrows, angle brackets are balanced.
    let code = lexer::blank(source).replace("->", "  ");
    let mut names = Vec::new();
    for keyword in ["pub enum ", "pub struct "] {
        for (start, _) in code.match_indices(keyword) {
            let is_open = attributes(&code, start).contains("#[non_exhaustive]");
            let declaration = &code[start + keyword.len()..];
            // Empty for `$name` in a macro's definition.
            let name: String = declaration
                .chars()
                .take_while(|c| c.is_alphanumeric() || *c == '_')
                .collect();
            if !is_open
                && !is_hidden(&code, start)
                && !name.is_empty()
                && (keyword == "pub enum " || !has_private_field(declaration))
            {
                names.push(name);
            }
        }
    }
    names
}

/// `declaration` starts at the name of a struct, and may continue past its end.
fn has_private_field(declaration: &str) -> bool {
    // The field list without the contents of nested brackets.
    let mut fields = String::new();
    let mut brackets = Vec::new();
    for character in declaration.chars() {
        if matches!(brackets[..], ['{' | '(']) && !")}".contains(character) {
            fields.push(character);
        }
        match (character, &brackets[..]) {
            (';', []) | ('}', ['{']) => break,
            // The AMQP codec's macro syntax, `pub struct Open = OPEN { … }`, makes all fields public.
            ('=', []) => return false,
            ('{', []) => {
                // Earlier parentheses belonged to a `where` clause.
                fields.clear();
                brackets.push(character);
            }
            // A shift or comparison in an array length or attribute.
            ('<' | '>', open) if open.contains(&'[') => {}
            ('{' | '(' | '[' | '<', _) => brackets.push(character),
            ('}' | ')' | ']' | '>', _) => drop(brackets.pop()),
            _ => {}
        }
    }
    let fields = fields.replace("#[", "");
    let mut first_words = fields
        .split(',')
        .filter_map(|field| field.split_whitespace().next());
    first_words.any(|word| word != "pub")
}

#[test]
fn the_scan_finds_types_that_cannot_grow() {
    for source in [
        "pub enum A { B }",
        "pub struct A;",
        "pub struct A = DESCRIPTOR { b: u8 }",
        "pub struct A(pub u8, pub (u8, u8));",
        "pub struct A<T, U> { #[serde(default, flatten)] pub b: Map<T, U>, }",
        "pub struct A<F> where F: Fn(u8) -> u8 { pub b: F, pub c: [u8; 1 << 2] }",
        "#[non_exhaustive] pub struct B; /* #[non_exhaustive] */ pub enum A {}",
    ] {
        assert_eq!(exhaustive_types(source), ["A"], "{source}");
    }
}

#[test]
fn the_scan_skips_only_the_types_that_are_hidden() {
    for source in [
        "#[doc(hidden)]\n#[derive(Debug)]\npub enum B { C }\npub enum A { C }",
        "pub enum A { #[doc(hidden)] C }",
        "#[doc(hidden)] pub mod b { pub mod c { pub struct B; } } pub struct A;",
        "pub struct A; #[doc(hidden)] pub mod b { pub struct B; }",
        "#[doc(hidden)] pub mod b; pub mod c { pub struct A; }",
        "/// Not #[doc(hidden)].\npub struct A;",
    ] {
        assert_eq!(exhaustive_types(source), ["A"], "{source}");
    }
}

#[test]
fn the_scan_skips_hidden_modules_and_hidden_exports() {
    let sources = [
        ("one/src/lib.rs", "#[doc(hidden)] pub mod a; pub mod ab;"),
        ("one/src/a.rs", "pub struct Hidden;"),
        ("one/src/a/b.rs", "pub struct Hidden;"),
        (
            "one/src/ab.rs",
            "#[doc(hidden)] pub mod c; pub struct Sibling;",
        ),
        ("one/src/ab/c.rs", "pub struct Hidden;"),
        ("two/src/a.rs", "pub struct InAnotherCrate;"),
        (
            "two/src/lib.rs",
            "#[doc(hidden)] pub use b::c::{Hidden, InAnotherCrate}; pub use b::c::Shown;",
        ),
        ("two/src/b/c.rs", "pub struct Hidden; pub struct Shown;"),
        ("three/src/lib.rs", "#![doc(hidden)]\npub mod a;"),
        ("three/src/a.rs", "pub struct Hidden;"),
    ];
    let sources = sources.map(|(path, source)| (PathBuf::from(path), source.to_owned()));
    let names = Vec::from_iter(files_by_exhaustive_type(&sources).into_keys());
    assert_eq!(names, ["InAnotherCrate", "Shown", "Sibling"]);
}

#[test]
fn the_scan_accepts_types_that_can_grow() {
    for source in [
        "#[non_exhaustive]\n#[error(\"{0};\")]\npub enum A { B }",
        "pub(crate) enum A { B }",
        "pub struct A([u8; 4]);",
        "pub struct A(pub u8, ());",
        "pub struct A { pub b: fn() -> u8, pub(crate) c: u8 }",
        "pub struct A { pub b: [u8; 1 << 2], public: u8 }",
    ] {
        assert!(exhaustive_types(source).is_empty(), "{source}");
    }
}
