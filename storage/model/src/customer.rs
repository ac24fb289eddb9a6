//! Customers, to whose devices a grant or a policy can be limited.
//!
//! A device belongs to the customer in its tag `customer`. That customer sees its history from the time in the tag
//! `customerSince`, which a [handover](crate::TwinUpdate::with_handover) sets.

mod rights;

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;

use bincode::{Decode, Encode};
use serde::{Deserialize, Serialize};

pub use self::rights::{CustomerRights, READING_ACTIONS, check_limited_role};
use crate::id::{DeviceId, Generation};
use crate::query::{Expr, Literal, Path, Query};
use crate::time::{Timestamp, Zone};
pub use crate::twin::{CUSTOMER_TAG, SINCE_TAG};
use crate::twin::{ObjectRef, ValueRef};

/// The maximum number of customers of one grant or policy.
pub const MAX_CUSTOMERS: usize = 100;
const MAX_CUSTOMER_BYTES: usize = 64;
/// The number of names that a message lists.
const MAX_LISTED: usize = 5;

/// The names of one or more customers.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode, Serialize, Deserialize)]
pub struct Customers(BTreeSet<String>);

/// Who owns a device, and since when.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct Ownership {
    pub customer: String,
    pub generation: Generation,
    pub created_at: Timestamp,
    /// See [`history_start`].
    pub since: Timestamp,
    /// Whether `since` is the time of the upgrade to 0.8, before which handovers were not recorded.
    pub is_since_upgrade: bool,
}

/// The devices of some [`Customers`].
pub type OwnDevices = BTreeMap<DeviceId, Ownership>;

impl Customers {
    /// Returns the customers of one grant or policy.
    ///
    /// # Errors
    /// Says what is wrong with the names or their number.
    pub fn new(names: impl IntoIterator<Item = String>) -> Result<Self, String> {
        let customers = Self(names.into_iter().collect());
        customers.check().map(|()| customers)
    }

    pub(crate) fn check(&self) -> Result<(), String> {
        if !(1..=MAX_CUSTOMERS).contains(&self.0.len()) {
            return Err(format!("customers must have 1 to {MAX_CUSTOMERS} names"));
        }
        let is_valid = |name: &str| {
            (1..=MAX_CUSTOMER_BYTES).contains(&name.len()) && !name.contains(char::is_control)
        };
        if self.iter().all(is_valid) {
            return Ok(());
        }
        Err(format!(
            "the name of a customer has 1 to {MAX_CUSTOMER_BYTES} bytes, without control characters"
        ))
    }

    pub fn iter(&self) -> impl Iterator<Item = &str> {
        self.0.iter().map(String::as_str)
    }

    pub fn names(&self) -> Vec<String> {
        self.0.iter().cloned().collect()
    }

    pub fn includes(&self, other: &Self) -> bool {
        self.0.is_superset(&other.0)
    }

    pub(crate) fn extend(&mut self, other: Self) {
        self.0.extend(other.0);
    }

    /// Returns the customers that are not in `other`, if there are any.
    pub(crate) fn without(&self, other: &Self) -> Option<Self> {
        let rest = &self.0 - &other.0;
        (!rest.is_empty()).then_some(Self(rest))
    }

    /// Returns the owner of the device with these tags, if it is one of these customers.
    pub fn owner<'t>(&self, tags: ObjectRef<'t>) -> Option<&'t str> {
        match tags.get(CUSTOMER_TAG)? {
            ValueRef::Text(name) if self.0.contains(name) => Some(name),
            _ => None,
        }
    }

    /// Limits a query of devices to those of these customers.
    #[must_use]
    pub fn restrict(&self, mut query: Query) -> Query {
        let names = self.0.iter().cloned().map(Literal::Text).collect();
        let own = Expr::In(Box::new(Expr::Path(Path::of_tag(CUSTOMER_TAG))), names);
        query.filter = Some(match query.filter.take() {
            None => own,
            Some(Expr::All(terms)) => Expr::All([vec![own], terms].concat()),
            Some(other) => Expr::All(vec![own, other]),
        });
        query
    }

    /// Returns the name under which a caller appears to others, when it acts for these customers.
    pub fn attribute(&self, caller: &str) -> String {
        format!("customer {self}: {caller}")
    }
}

impl fmt::Display for Customers {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&Vec::from_iter(self.iter().take(MAX_LISTED)).join(", "))?;
        match self.0.len().saturating_sub(MAX_LISTED) {
            0 => Ok(()),
            more => write!(f, " and {more} more"),
        }
    }
}

impl From<&Ownership> for Customers {
    fn from(ownership: &Ownership) -> Self {
        Self([ownership.customer.clone()].into())
    }
}

impl Ownership {
    /// Returns the time before which everything is a former customer's, or that of an earlier device with this id.
    pub fn start(&self) -> Timestamp {
        self.since.max(self.created_at)
    }
}

/// Returns the time from which the customer of the device with these tags sees its history: [`Timestamp::NEVER`] if it was
/// never handed over, and [`Timestamp::MAX`] if the tag is not a time.
pub fn history_start(tags: ObjectRef<'_>) -> Timestamp {
    match tags.get(SINCE_TAG) {
        None => Timestamp::NEVER,
        Some(ValueRef::Text(text)) => Zone::default().parse_bound(text).unwrap_or(Timestamp::MAX),
        Some(_) => Timestamp::MAX,
    }
}

/// Like [`history_start`], for alarm rules. A wrong tag must not stop those, so a time in the future counts as none.
pub fn handed_over_at(tags: ObjectRef<'_>, now: Timestamp) -> Timestamp {
    match history_start(tags) {
        time if time.is_ahead_of(now) => Timestamp::NEVER,
        time => time,
    }
}

#[cfg(test)]
mod tests;
