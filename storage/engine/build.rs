//! Detects whether the linked RocksDB has the patches of scripts/correct-rocksdb.py.

use std::env;
use std::path::Path;

fn main() {
    println!("cargo::rustc-check-cfg=cfg(uncorrected_rocksdb)");
    println!("cargo::rerun-if-env-changed=ROCKSDB_LIB_DIR");
    println!("cargo::rerun-if-env-changed=ROCKSDB_COMPILE");
    // `ROCKSDB_COMPILE` forces the RocksDB crate to build its own, unpatched sources.
    let compile = env::var("ROCKSDB_COMPILE")
        .unwrap_or_default()
        .to_lowercase();
    let library = env::var_os("ROCKSDB_LIB_DIR").filter(|_| compile != "1" && compile != "true");
    // scripts/build-rocksdb.sh leaves the corrected sources beside the library.
    if !library.is_some_and(|library| Path::new(&library).join("corrected").is_dir()) {
        println!("cargo::rustc-cfg=uncorrected_rocksdb");
    }
}
