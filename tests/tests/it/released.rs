//! Backward compatibility with the stored data and the interfaces of earlier releases.
//!
//! `tests/released` has a folder for each release, named by its commit. `data.tar.gz` holds the data of a stopped hub
//! with one of everything, and that release's responses for it. `offered.txt` lists the public interface, one item per
//! line.

mod access;
mod archive;
mod commands;
mod document;
mod fleet;
mod generations;
mod imports;
mod jobs;
mod offered;
mod provisioning;
mod repartition;
mod sensors;
mod stored;

use std::net::Ipv4Addr;
use std::path::PathBuf;

use crate::house::tree;

/// The supported releases, each with the listen address stored in its data.
const RELEASES: [(&str, Ipv4Addr); 6] = [
    ("ec11c7d", Ipv4Addr::new(127, 0, 61, 1)),
    ("01e7586", Ipv4Addr::new(127, 0, 62, 1)),
    ("36eda4f", Ipv4Addr::new(127, 0, 63, 1)),
    ("1d6d079", Ipv4Addr::new(127, 0, 64, 1)),
    ("483524f", Ipv4Addr::new(127, 0, 65, 1)),
    ("650049c", Ipv4Addr::new(127, 0, 66, 1)),
];

fn folder(release: &str) -> PathBuf {
    tree::root().join("tests/released").join(release)
}
