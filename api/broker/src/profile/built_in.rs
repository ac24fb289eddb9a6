//! The profiles that every hub has. They assume that a device's id equals the topic name configured in its firmware.

use std::collections::BTreeMap;
use std::sync::{Arc, LazyLock};

use serde_json::Value;

use super::Profile;

const SOURCE: &str = include_str!("built_in.json");

pub(super) static BUILT_IN: LazyLock<BTreeMap<String, Arc<Profile>>> = LazyLock::new(|| {
    let sources: BTreeMap<String, Value> =
        serde_json::from_str(SOURCE).expect("the built-in profiles are JSON");
    let parse = |(name, source)| {
        let profile = Profile::from_json(source).expect("the built-in profiles are valid");
        (name, Arc::new(profile))
    };
    sources.into_iter().map(parse).collect()
});

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn all_built_in_profiles_are_valid() {
        assert_eq!(BUILT_IN.len(), 9);
    }
}
