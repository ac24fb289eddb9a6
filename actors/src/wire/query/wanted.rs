//! Cancellation of work whose caller has stopped waiting.

use std::sync::{Arc, Weak};

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};

/// Held by the caller; dropping it cancels the work.
#[derive(Debug, Default)]
pub(crate) struct CancelOnDrop(Arc<()>);

/// A cancellation token, which tells the worker whether its [`CancelOnDrop`] still exists. It is not encoded, so a
/// remote request runs until its time budget is spent.
#[derive(Debug, Clone, Default)]
pub(crate) struct Wanted(Option<Weak<()>>);

// === impl CancelOnDrop ===

impl CancelOnDrop {
    pub(crate) fn wanted(&self) -> Wanted {
        Wanted(Some(Arc::downgrade(&self.0)))
    }
}

// === impl Wanted ===

impl Wanted {
    pub(crate) fn is_wanted(&self) -> bool {
        self.0.as_ref().is_none_or(|held| held.strong_count() > 0)
    }
}

impl bincode::Encode for Wanted {
    fn encode<E: Encoder>(&self, _: &mut E) -> Result<(), EncodeError> {
        Ok(())
    }
}

impl<Context> bincode::Decode<Context> for Wanted {
    fn decode<D: Decoder<Context = Context>>(_: &mut D) -> Result<Self, DecodeError> {
        Ok(Wanted::default())
    }
}

bincode::impl_borrow_decode!(Wanted);

#[cfg(test)]
mod tests {
    use roost_model::codec;

    use super::*;

    #[test]
    fn dropping_the_guard_cancels_the_work() {
        let cancel_guard = CancelOnDrop::default();
        let wanted = cancel_guard.wanted();
        assert!(wanted.is_wanted() && wanted.clone().is_wanted());
        drop(cancel_guard);
        assert!(!wanted.is_wanted());
    }

    #[test]
    fn cancellation_is_not_encoded() {
        let cancelled = CancelOnDrop::default().wanted();
        assert_eq!(codec::encode(1, &cancelled), codec::encode(1, &()));
        let (_, received) = codec::decode::<Wanted>(1, &codec::encode(1, &cancelled)).unwrap();
        assert!(received.is_wanted());
    }
}
