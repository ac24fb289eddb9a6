//! Publishes delayed wills.

use bincode::{Decode, Encode};

use crate::context::{Context, Stop};

/// Publishes the next batch of wills whose delay has passed.
#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct PublishDueWills;

impl PublishDueWills {
    pub(crate) fn apply(self, context: &mut Context<'_>) -> Result<(), Stop> {
        Ok(context.publish_due_wills()?)
    }
}
