//! The manual: anchors, the index and quoted examples. `citations` finds links to missing files.

use std::collections::{BTreeMap, BTreeSet};
use std::path::{Path, PathBuf};

use super::citations::resolve_relative;
use super::tree;

const INDEX: &str = "docs/README.md";

/// Every Markdown file by its path.
fn pages() -> BTreeMap<PathBuf, String> {
    let mut files = tree::all_files();
    files.retain(|path| path.extension().is_some_and(|extension| extension == "md"));
    let read = |path: PathBuf| {
        let text = std::fs::read_to_string(tree::root().join(&path)).expect("a page is readable");
        (path, text)
    };
    files.into_iter().map(read).collect()
}

/// Splits a page at its fences: prose, a block with its info string in the first line, prose, and so on.
fn parts(text: &str) -> impl Iterator<Item = &str> {
    text.split("```")
}

fn prose(text: &str) -> String {
    parts(text).step_by(2).collect()
}

/// The anchors that GitHub gives to a page's headings.
fn anchors(text: &str) -> BTreeSet<String> {
    let mut anchors = BTreeSet::new();
    for heading in prose(text).lines().filter(|line| line.starts_with('#')) {
        let mut slug = heading
            .trim_start_matches('#')
            .trim()
            .to_lowercase()
            .replace(' ', "-");
        slug.retain(|character| character.is_alphanumeric() || "-_".contains(character));
        let repeats = (1..).map(|number| format!("{slug}-{number}"));
        let free = std::iter::once(slug.clone())
            .chain(repeats)
            .find(|slug| !anchors.contains(slug));
        anchors.extend(free);
    }
    anchors
}

/// The links of a page into the checkout: the file, and the anchor or an empty string.
fn links(page: &Path, text: &str) -> Vec<(PathBuf, String)> {
    let prose = prose(text);
    let targets = prose
        .split("](")
        .skip(1)
        .filter_map(|rest| rest.split([')', ' ']).next());
    let resolve = |target: &str| {
        let (file, anchor) = target.split_once('#').unwrap_or((target, ""));
        let file = if file.is_empty() {
            page.to_owned()
        } else {
            resolve_relative(page, file)?
        };
        Some((file, anchor.to_owned()))
    };
    targets
        .filter(|target| !target.contains(':'))
        .filter_map(resolve)
        .collect()
}

#[test]
fn every_anchor_of_a_link_is_a_heading() {
    let pages = pages();
    let mut dead = Vec::new();
    for (page, text) in &pages {
        for (file, anchor) in links(page, text) {
            if !anchor.is_empty()
                && pages
                    .get(&file)
                    .is_some_and(|text| !anchors(text).contains(&anchor))
            {
                dead.push(format!("{}: {}#{anchor}", page.display(), file.display()));
            }
        }
    }
    assert!(dead.is_empty(), "dead anchors: {dead:#?}");
}

#[test]
fn the_index_lists_every_page_of_the_manual() {
    let pages = pages();
    let index = Path::new(INDEX);
    let listed = links(index, &pages[index]);
    let manual = pages
        .keys()
        .filter(|page| page.starts_with("docs") && *page != index);
    let missing =
        Vec::from_iter(manual.filter(|page| !listed.iter().any(|(file, _)| file == *page)));
    assert!(missing.is_empty(), "{INDEX} lacks {missing:?}");
}

/// A block whose fence has `from=FILE` quotes that file.
#[test]
fn quoted_code_matches_the_examples() {
    let mut quotes = 0;
    for (page, text) in pages() {
        for block in parts(&text).skip(1).step_by(2) {
            let (info, code) = block.split_once('\n').unwrap_or_default();
            if let Some((_, file)) = info.split_once(" from=") {
                let source = std::fs::read_to_string(tree::root().join(file)).unwrap_or_default();
                assert!(
                    source.contains(code),
                    "{}: {file} lacks\n{code}",
                    page.display()
                );
                quotes += 1;
            }
        }
    }
    assert!(quotes > 0, "no quote was found");
}

#[test]
fn headings_and_links_are_found_in_prose_only() {
    let text =
        "# A `b`, c\n## A b c\n```sh\n# keeper [x](#y)\n```\n`keeper` [it](../d.md#the-keeper)";
    assert_eq!(Vec::from_iter(anchors(text)), ["a-b-c", "a-b-c-1"]);
    let expected = (PathBuf::from("d.md"), "the-keeper".to_owned());
    assert_eq!(links(Path::new("docs/a.md"), text), [expected]);
}
