//! `scripts/record_surface` leaves out what a crate hides.

use std::fs;
use std::path::Path;
use std::process::Command;

use roost_house::tree;
use serde_json::Value;

/// Every name that must be left out contains `hidden`.
const SAMPLE: &str = "
pub struct Offered { pub offered_field: u8, #[doc(hidden)] pub hidden_field: u8 }
impl Offered {
    pub fn offered_method() {}
    pub fn hidden_method() {}
}
impl From<HiddenType> for Offered { fn from(_: HiddenType) -> Self { loop {} } }
#[non_exhaustive]
pub enum Open { OfferedVariant, #[doc(hidden)] HiddenVariant(HiddenType) }
pub struct HiddenType;
pub fn hidden_function() {}
pub mod hidden_module {
    pub enum InHiddenModule { Variant }
    pub enum ReexportedFromHidden { Variant }
}
pub use hidden_module::ReexportedFromHidden;
mod private {
    pub enum HiddenDefinition { Variant }
    pub fn offered_function() {}
}
pub use private::{HiddenDefinition, offered_function};
";

/// The version of rustdoc's JSON that the recorder demands. The test overrides it, to run with any toolchain.
const FORMAT_VERSION: u64 = 57;

fn run(command: &mut Command) {
    let output = command.output();
    let has_succeeded = output.as_ref().is_ok_and(|output| output.status.success());
    assert!(has_succeeded, "{command:?}: {output:?}");
}

#[test]
fn hidden_items_are_not_recorded() {
    let recorder = tree::root().join("scripts/record_surface");
    let folder = Path::new(env!("CARGO_TARGET_TMPDIR")).join("recorded-sample");
    fs::create_dir_all(&folder).unwrap();
    fs::write(folder.join("sample.rs"), SAMPLE).unwrap();
    run(Command::new(recorder.join("rustdoc.sh"))
        .args(["sample.rs", "--edition=2024", "--crate-type=lib"])
        .env("SURFACE_JSON", &folder)
        .current_dir(&folder));
    let file = folder.join("sample.json");
    let mut document: Value = serde_json::from_slice(&fs::read(&file).unwrap()).unwrap();
    document["format_version"] = FORMAT_VERSION.into();
    fs::write(&file, document.to_string()).unwrap();
    run(Command::new("python3")
        .arg("-B")
        .arg(&recorder)
        .arg(&folder)
        .arg("--json")
        .arg(&folder));

    let surface = fs::read_to_string(folder.join("surface.rs.in")).unwrap();
    assert!(!surface.to_lowercase().contains("hidden"), "{surface}");
    for name in [
        "offered_field",
        "offered_method",
        "offered_function",
        "OfferedVariant",
    ] {
        assert!(surface.contains(name), "no {name} in {surface}");
    }
    assert_eq!(
        fs::read_to_string(folder.join("exhaustive.txt")).unwrap(),
        ""
    );
}
