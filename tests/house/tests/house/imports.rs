//! The imports between the modules of one crate, read from `use` declarations and inline paths.
//!
//! A glob counts as an import of its module. Method calls need no path, so they are not seen.

use std::collections::BTreeMap;
use std::fmt;
use std::path::{Path, PathBuf};

/// A path's segments. A module's path starts below `crate`.
pub(super) type Segments = Vec<String>;

/// Maximum number of re-exports to follow. Prevents an infinite loop on `use name::name;`.
const MAX_REEXPORTS: usize = 8;

/// A reference from one module to another that is neither its ancestor nor its descendant.
#[derive(Debug)]
pub(super) struct Import {
    pub(super) from: Segments,
    pub(super) to: Segments,
    path_use: PathUse,
}

/// An unresolved path in the source, with its location.
#[derive(Debug, Clone)]
struct PathUse {
    file: PathBuf,
    line: usize,
    path: Segments,
}

#[derive(Debug, Default)]
struct Module {
    path_uses: Vec<PathUse>,
    /// The names that its `use` declarations bind.
    bindings: BTreeMap<String, Segments>,
}

#[derive(Debug, Default)]
struct Modules(BTreeMap<Segments, Module>);

/// Words, `::` and punctuation characters with their line numbers, in reverse order.
struct Tokens<'a> {
    file: &'a Path,
    rest: Vec<(&'a str, usize)>,
}

/// Returns the imports between a crate's modules. Each item of `files` is a path relative to `src/`, and that file's
/// text with comments, literals and test code replaced by spaces.
pub(super) fn find<'a>(files: impl IntoIterator<Item = (&'a Path, &'a str)>) -> Vec<Import> {
    let mut modules = Modules::default();
    for (file, text) in files {
        let stem = file.with_extension("");
        let mut name: Segments = stem.iter().map(|part| part.display().to_string()).collect();
        if name == ["lib"] {
            name.clear();
        }
        modules.read_module(name, &mut Tokens::new(file, text));
    }
    let mut imports = Vec::new();
    for (from, module) in &modules.0 {
        let is_unrelated = |to: &Segments| !from.starts_with(to) && !to.starts_with(from);
        for path_use in &module.path_uses {
            // A path that starts with an imported name is counted at its `use`.
            let first = &path_use.path[..path_use.path.len().min(1)];
            let to = modules.resolve(from, &path_use.path);
            if is_unrelated(&to) && !is_unrelated(&modules.resolve(from, first)) {
                let from = from.clone();
                let path_use = path_use.clone();
                imports.push(Import { from, to, path_use });
            }
        }
    }
    imports
}

impl fmt::Display for Import {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let PathUse { file, line, path } = &self.path_use;
        write!(f, "{}:{line} {}", file.display(), path.join("::"))
    }
}

// === impl Modules ===

impl Modules {
    /// Reads to the end of the file, or to the closing brace of an inline module.
    fn read_module(&mut self, name: Segments, tokens: &mut Tokens<'_>) {
        let mut module = Module::default();
        let mut depth = 0;
        while let Some(token) = tokens.peek(0) {
            if tokens.skip(&["use"]) {
                module.read_use_tree(Vec::new(), tokens);
            } else if is_word(token) && tokens.peek(1) == Some("::") {
                module.path_uses.push(tokens.read_path(Vec::new()));
            } else if let Some(child) = tokens.peek(1)
                && tokens.skip(&["mod", child, "{"])
            {
                self.read_module([name.clone(), vec![child.to_owned()]].concat(), tokens);
            } else {
                tokens.rest.pop();
                match token {
                    "{" => depth += 1,
                    "}" if depth == 0 => break,
                    "}" => depth -= 1,
                    _ => {}
                }
            }
        }
        self.0.insert(name, module);
    }

    /// The module that a path leads to. Names that `from` or its ancestors only import are followed to their source;
    /// a path into another crate ends at `from` or an ancestor.
    fn resolve(&self, from: &[String], path: &[String]) -> Segments {
        let mut at = from.to_vec();
        let mut followed = 0;
        let mut rest: Vec<&String> = path.iter().rev().collect();
        while let Some(segment) = rest.pop() {
            let child = [at.clone(), vec![segment.clone()]].concat();
            let binding = self
                .0
                .get(&at)
                .and_then(|module| module.bindings.get(segment));
            match (segment.as_str(), binding) {
                ("crate", _) => at.clear(),
                ("super", _) => drop(at.pop()),
                ("self", _) => {}
                _ if self.0.contains_key(&child) => at = child,
                (_, Some(source)) if from.starts_with(&at) && followed < MAX_REEXPORTS => {
                    rest.extend(source.iter().rev());
                    followed += 1;
                }
                _ => break,
            }
        }
        at
    }
}

// === impl Module ===

impl Module {
    fn read_use_tree(&mut self, prefix: Segments, tokens: &mut Tokens<'_>) {
        let path_use = tokens.read_path(prefix);
        if tokens.skip(&["{"]) {
            while tokens.peek(0) != Some("}") {
                self.read_use_tree(path_use.path.clone(), tokens);
                if !tokens.skip(&[","]) {
                    break;
                }
            }
            tokens.skip(&["}"]);
            return;
        }
        let name = if tokens.skip(&["*"]) {
            None
        } else if tokens.skip(&["as"]) {
            tokens.rest.pop().map(|(alias, _)| alias.to_owned())
        } else {
            path_use.path.iter().rfind(|part| *part != "self").cloned()
        };
        self.bindings
            .extend(name.map(|name| (name, path_use.path.clone())));
        self.path_uses.push(path_use);
    }
}

// === impl Tokens ===

impl<'a> Tokens<'a> {
    fn new(file: &'a Path, text: &'a str) -> Self {
        let mut rest = Vec::new();
        for (index, line) in text.lines().enumerate() {
            let mut line = line.trim_start();
            while let Some(first) = line.chars().next() {
                let length = match line.find(|character| !is_word_part(character)) {
                    Some(0) if line.starts_with("::") => 2,
                    Some(0) => first.len_utf8(),
                    end => end.unwrap_or(line.len()),
                };
                rest.push((&line[..length], index + 1));
                line = line[length..].trim_start();
            }
        }
        rest.reverse();
        Self { file, rest }
    }

    fn peek(&self, ahead: usize) -> Option<&'a str> {
        self.rest.iter().nth_back(ahead).map(|(token, _)| *token)
    }

    /// Consumes `expected` if it comes next.
    fn skip(&mut self, expected: &[&str]) -> bool {
        let is_next = (0..expected.len()).all(|at| self.peek(at) == Some(expected[at]));
        if is_next {
            self.rest.truncate(self.rest.len() - expected.len());
        }
        is_next
    }

    /// Reads `a::b::c` or `a::b::`, and appends it to `path`.
    fn read_path(&mut self, mut path: Segments) -> PathUse {
        let line = self.rest.last().map_or(0, |(_, line)| *line);
        while let Some((word, _)) = self.rest.pop_if(|(token, _)| is_word(token)) {
            path.push(word.to_owned());
            if !self.skip(&["::"]) {
                break;
            }
        }
        let file = self.file.to_path_buf();
        PathUse { file, line, path }
    }
}

fn is_word(token: &str) -> bool {
    token.starts_with(is_word_part)
}

fn is_word_part(character: char) -> bool {
    character.is_alphanumeric() || character == '_'
}
