//! The `modified` outcome [3.4.5].

use crate::codec::Map;
use crate::codec::composite::composite;

composite! {
    /// Changes to the message before it is delivered again.
    pub struct Modified = MODIFIED {
        /// Count the delivery as failed.
        delivery_failed: bool => default(false),
        /// Do not redeliver the message on this link.
        undeliverable_here: bool => default(false),
        /// Annotations to merge in.
        message_annotations: Option<Map> => optional,
    }
}
