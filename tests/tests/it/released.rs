//! Backward compatibility with the stored data and the interfaces of earlier releases.
//!
//! `tests/released` has a folder for each release, named by its commit. Its README describes the records.

mod access;
mod archive;
mod commands;
mod document;
mod fleet;
mod generations;
mod jobs;
mod killed;
mod offered;
mod provisioning;
mod repartition;
mod sensors;
mod standby;
mod stored;

use std::net::Ipv4Addr;
use std::path::PathBuf;

use crate::house::tree;

/// The supported releases, each with the listen address stored in its data.
const RELEASES: [(&str, Ipv4Addr); 7] = [
    ("ec11c7d", Ipv4Addr::new(127, 0, 61, 1)),
    ("01e7586", Ipv4Addr::new(127, 0, 62, 1)),
    ("36eda4f", Ipv4Addr::new(127, 0, 63, 1)),
    ("1d6d079", Ipv4Addr::new(127, 0, 64, 1)),
    ("483524f", Ipv4Addr::new(127, 0, 65, 1)),
    ("650049c", Ipv4Addr::new(127, 0, 66, 1)),
    ("9d4441e", Ipv4Addr::new(127, 0, 67, 1)),
];

fn folder(release: &str) -> PathBuf {
    tree::root().join("tests/released").join(release)
}
