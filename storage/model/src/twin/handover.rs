//! Records when a device passes from one [customer](crate::customer) to another.

use super::encoding::put_object;
use super::update::{SectionChange, TwinUpdate};
use super::value::{Object, Value};
use super::view::{ObjectRef, ValueRef};
use crate::time::Timestamp;

pub const CUSTOMER_TAG: &str = "customer";
pub const SINCE_TAG: &str = "customerSince";

impl TwinUpdate {
    /// Returns the update to apply in place of this one to a device with the tags `old`, if it must differ.
    ///
    /// A change of the customer sets the tag `customerSince` to `at`, unless the device has never had one. Otherwise that
    /// tag stays, unless the update names it and `may_backdate` is set.
    pub fn with_handover(
        &self,
        old: ObjectRef<'_>,
        at: Timestamp,
        may_backdate: bool,
    ) -> Option<Self> {
        let (given, is_merge) = given_tags(self.tags.as_ref()?);
        let after = |tag| match given.get(tag) {
            None if is_merge => old.get(tag),
            value => value.filter(|it| *it != ValueRef::Null),
        };
        let (customer, since) = (old.get(CUSTOMER_TAG), old.get(SINCE_TAG));
        let since = if after(CUSTOMER_TAG) != customer && customer.or(since).is_some() {
            Value::Text(at.to_iso())
        } else if after(SINCE_TAG) == since || may_backdate && given.get(SINCE_TAG).is_some() {
            return None;
        } else {
            since?.into()
        };
        Some(self.with_since(since))
    }

    /// Returns this update with the tag `customerSince` set to `at`.
    #[must_use]
    pub fn with_handover_at(&self, at: Timestamp) -> Self {
        self.with_since(Value::Text(at.to_iso()))
    }

    fn with_since(&self, since: Value) -> Self {
        let (given, is_merge) = self
            .tags
            .as_ref()
            .map_or((ObjectRef::EMPTY, true), given_tags);
        let (mut tags, mut bytes) = (Object::from(given), Vec::new());
        tags.0.insert(SINCE_TAG.to_owned(), since);
        put_object(&mut bytes, &tags);
        Self {
            tags: Some(match is_merge {
                true => SectionChange::Merge(bytes.into()),
                false => SectionChange::Replace(bytes.into()),
            }),
            ..self.clone()
        }
    }
}

/// Returns the tags in a change, and whether it keeps the others.
fn given_tags(change: &SectionChange) -> (ObjectRef<'_>, bool) {
    match change {
        SectionChange::Merge(patch) => (patch.view(), true),
        SectionChange::Replace(patch) => (patch.view(), false),
        SectionChange::Restore(section) => (section.view(), false),
        SectionChange::Clear => (ObjectRef::EMPTY, false),
    }
}
