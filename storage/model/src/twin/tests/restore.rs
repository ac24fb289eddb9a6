use proptest::prelude::*;

use super::super::*;
use crate::codec;
use crate::limits::Limits;
use crate::time::Timestamp;

const AT: Timestamp = Timestamp(1_800_000_000_000);

fn read(json: &str) -> Option<StoredSection> {
    let object = serde_json::from_str(json).unwrap();
    StoredSection::read(object, true, &Limits::default()).unwrap()
}

fn exported(twin: &TwinRef<'_>) -> String {
    let section = SectionJson {
        object: twin.desired,
        version: twin.desired_version,
        metadata: true,
    };
    serde_json::to_string(&section).unwrap()
}

fn patch(json: &str) -> Patch {
    Patch::new(serde_json::from_str(json).unwrap(), &Limits::default()).unwrap()
}

fn desired(change: SectionChange) -> TwinUpdate {
    TwinUpdate {
        desired: Some(change),
        ..TwinUpdate::default()
    }
}

/// Returns a twin after some changes.
fn changed() -> Vec<u8> {
    let limits = TwinLimits::default();
    let first = desired(SectionChange::Merge(patch(
        r#"{"a":{"b":1,"c":[1,2]},"d":"x"}"#,
    )));
    let first = first.apply(&TwinRef::NEW, AT, limits).unwrap().bytes;
    let second = desired(SectionChange::Merge(patch(r#"{"a":{"b":2},"e":true}"#)));
    let old = TwinRef::parse(&first).unwrap();
    let later = Timestamp(AT.0 + 60_000);
    second.apply(&old, later, limits).unwrap().bytes
}

#[test]
fn a_section_is_restored_with_its_version_and_timestamps() {
    let bytes = changed();
    let text = exported(&TwinRef::parse(&bytes).unwrap());
    let section = read(&text).unwrap();
    assert_eq!(section.version(), 3);
    let restored = desired(SectionChange::Restore(section));
    let much_later = Timestamp(AT.0 + 1_000_000);
    let restored = restored.create(much_later, TwinLimits::default()).unwrap();
    let twin = TwinRef::parse(&restored.bytes).unwrap();
    twin.check().unwrap();
    assert_eq!(exported(&twin), text);
    let notification = restored.desired.unwrap();
    let notification = serde_json::to_string(&*notification).unwrap();
    assert_eq!(notification, r#"{"a":{"b":2,"c":[1,2]},"d":"x","e":true}"#);
}

#[test]
fn a_restore_never_lowers_the_version() {
    let bytes = changed();
    let old = TwinRef::parse(&bytes).unwrap();
    let json = |version: u64| {
        format!(
            r#"{{"a":1,"$version":{version},"$metadata":{{"$lastUpdated":"2020-01-01T00:00:00Z"}}}}"#
        )
    };
    for (given, expected) in [(1, 4), (3, 4), (4, 4), (9, 9)] {
        let restore = desired(SectionChange::Restore(read(&json(given)).unwrap()));
        let bytes = restore
            .apply(&old, AT, TwinLimits::default())
            .unwrap()
            .bytes;
        assert_eq!(
            TwinRef::parse(&bytes).unwrap().desired_version,
            expected,
            "{given}"
        );
    }
}

#[test]
fn restoring_into_an_existing_empty_twin_increments_its_version() {
    let json = r#"{"a":1,"$version":1,"$metadata":{"$lastUpdated":"2020-01-01T00:00:00Z"}}"#;
    let restore = desired(SectionChange::Restore(read(json).unwrap()));
    let version =
        |updated: UpdatedTwin<'_>| TwinRef::parse(&updated.bytes).unwrap().desired_version;
    let limits = TwinLimits::default();
    assert_eq!(version(restore.create(AT, limits).unwrap()), 1);
    let existing = restore.apply(&TwinRef::NEW, AT, limits).unwrap();
    assert_eq!(version(existing), 2);
}

/// Returns the update that an import makes of an exported twin.
fn imported(twin: &TwinRef<'_>) -> TwinUpdate {
    let section = |object, version, versioned| {
        let json = SectionJson {
            object,
            version,
            metadata: true,
        };
        let object = serde_json::from_str(&serde_json::to_string(&json).unwrap()).unwrap();
        let section = StoredSection::read(object, versioned, &Limits::default()).unwrap();
        section.map(SectionChange::Restore)
    };
    let tags = serde_json::to_string(&twin.tags).unwrap();
    TwinUpdate {
        tags: Some(SectionChange::Replace(patch(&tags))),
        desired: section(twin.desired, twin.desired_version, true),
        reported: section(twin.reported, twin.reported_version, false),
    }
}

#[test]
fn reimporting_an_unchanged_twin_is_a_no_op() {
    let reported = TwinUpdate {
        tags: Some(SectionChange::Merge(patch(r#"{"site":"north"}"#))),
        reported: Some(SectionChange::Merge(patch(
            r#"{"b":{"c":[{"d":1.5}],"e":{}},"f":-0.0,"g":"\u00e4"}"#,
        ))),
        desired: None,
    };
    let bytes = changed();
    let old = TwinRef::parse(&bytes).unwrap();
    let at = Timestamp(AT.0 + 61_234);
    let bytes = reported
        .apply(&old, at, TwinLimits::default())
        .unwrap()
        .bytes;
    let twin = TwinRef::parse(&bytes).unwrap();
    for same in [twin, TwinRef::NEW] {
        let mut update = imported(&same);
        assert!(!update.is_empty());
        update.leave_out_unchanged(&same);
        assert!(update.is_empty(), "{update:?}");
    }

    // Sections that differ from the twin remain in the update.
    let mut update = imported(&twin);
    update.leave_out_unchanged(&old);
    assert!(update.desired.is_none(), "{update:?}");
    assert!(update.tags.is_some() && update.reported.is_some());
    let mut update = imported(&old);
    update.leave_out_unchanged(&TwinRef::NEW);
    assert!(update.tags.is_none() && update.reported.is_none());
    assert!(update.desired.is_some());
}

#[test]
fn rewriting_a_section_always_increments_its_version() {
    let bytes = changed();
    let twin = TwinRef::parse(&bytes).unwrap();
    let mut update = desired(SectionChange::Replace(patch(
        &serde_json::to_string(&twin.desired).unwrap(),
    )));
    update.tags = Some(SectionChange::Replace(patch("{}")));
    let before = update.clone();
    update.leave_out_unchanged(&twin);
    assert_eq!(update, before);
}

#[test]
fn a_section_without_timestamps_is_not_a_restore() {
    for json in [
        "{}",
        r#"{"a":1}"#,
        r#"{"a":1,"$version":3}"#,
        r#"{"a":1,"$version":3,"$metadata":{}}"#,
        r#"{"a":1,"$version":-3,"$metadata":{"$lastUpdated":"2020-01-01T00:00:00Z"}}"#,
        r#"{"a":1,"$version":3,"$metadata":{"$lastUpdated":"yesterday"}}"#,
    ] {
        assert_eq!(read(json), None, "{json}");
    }
}

#[test]
fn an_unwritten_section_round_trips_through_export_and_restore() {
    let text = exported(&TwinRef::NEW);
    let section = read(&text).unwrap();
    assert!(section.view().is_empty());
    let restore = desired(SectionChange::Restore(section));
    let bytes = restore.create(AT, TwinLimits::default()).unwrap().bytes;
    assert_eq!(exported(&TwinRef::parse(&bytes).unwrap()), text);
}

#[test]
fn rules_and_size_limits_apply_to_restored_sections() {
    let metadata = r#""$version":3,"$metadata":{"$lastUpdated":"2020-01-01T00:00:00Z"}"#;
    let object = serde_json::from_str(&format!(r#"{{"a.b":1,{metadata}}}"#)).unwrap();
    assert!(StoredSection::read(object, true, &Limits::default()).is_err());
    let section = read(&format!(r#"{{"a":"xyz",{metadata}}}"#)).unwrap();
    let limits = |desired| TwinLimits {
        desired,
        ..TwinLimits::default()
    };
    let restore = desired(SectionChange::Restore(section));
    assert!(restore.apply(&TwinRef::NEW, AT, limits(4)).is_ok());
    assert!(restore.apply(&TwinRef::NEW, AT, limits(3)).is_err());
}

#[test]
fn a_stored_section_round_trips_and_a_corrupt_one_is_refused() {
    let bytes = changed();
    let section = read(&exported(&TwinRef::parse(&bytes).unwrap())).unwrap();
    let encoded = codec::encode(1, &section);
    assert_eq!(codec::decode(1, &encoded), Ok((1, section)));
    for end in 0..encoded.len() {
        assert!(codec::decode::<StoredSection>(1, &encoded[..end]).is_err());
    }
}

proptest! {
    #[test]
    fn arbitrary_bytes_never_panic(bytes: Vec<u8>) {
        let _ = codec::decode::<StoredSection>(1, &bytes);
    }
}
