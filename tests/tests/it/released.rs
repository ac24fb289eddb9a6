//! What an earlier release stored opens whole, and what it offered is still there.
//!
//! `tests/released` has a folder for each release, named by its commit: the data of a stopped hub with one of
//! everything beside what that release answered when it was asked for it (`data.tar.gz`), and all that a program can be
//! written against, a line each (`offered.txt`).

mod commands;
mod document;
mod fleet;
mod offered;
mod stored;

use std::net::Ipv4Addr;
use std::path::PathBuf;

use crate::house::tree;

/// The releases whose data and programs count, with the address at which the hub in their data listens.
const RELEASES: [(&str, Ipv4Addr); 3] = [
    ("ec11c7d", Ipv4Addr::new(127, 0, 61, 1)),
    ("01e7586", Ipv4Addr::new(127, 0, 62, 1)),
    ("36eda4f", Ipv4Addr::new(127, 0, 63, 1)),
];

fn folder(release: &str) -> PathBuf {
    tree::root().join("tests/released").join(release)
}
