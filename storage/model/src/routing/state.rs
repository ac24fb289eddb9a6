//! What a hub remembers about its endpoints apart from the routing document, and its encoding.

use std::collections::BTreeMap;

use bincode::de::{Decode, Decoder};
use bincode::enc::{Encode, Encoder};
use bincode::error::{DecodeError, EncodeError};

use super::worker::{RouteWorkerId, RouteWorkerStart};
use crate::time::Timestamp;

/// The state of all endpoints.
///
/// It is encoded as release 0.2's map from names to starting points. Each flag that is set is an extra entry, whose key
/// is the name after a character that no name contains. `!` without a name holds the identity.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(super) struct EndpointStates {
    /// The earliest known time of the hub's routing. `None` if release 0.2 stored it.
    pub(super) identity: Option<Timestamp>,
    /// Keyed by lower-case name. Default states are left out, as in the encoding.
    by_name: BTreeMap<String, EndpointState>,
}

/// The state of one endpoint. [`HubRouting`](super::HubRouting) documents the flags.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) struct EndpointState {
    /// The starting point of its route workers. It outlives the endpoint's routes, so `startAt` applies only once.
    pub(super) start: Option<RouteWorkerStart>,
    pub(super) is_confined: bool,
    pub(super) has_short_ids: bool,
    pub(super) has_plain_format: bool,
}

impl EndpointStates {
    pub(super) fn get(&self, name: &str) -> EndpointState {
        let state = self.by_name.get(&name.to_ascii_lowercase());
        state.copied().unwrap_or_default()
    }

    pub(super) fn insert(&mut self, name: &str, state: EndpointState) {
        if state != EndpointState::default() {
            self.by_name.insert(name.to_ascii_lowercase(), state);
        }
    }
}

impl Encode for EndpointStates {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        let id = RouteWorkerId(0);
        let identity = self.identity.map(|from| RouteWorkerStart { id, from });
        let flag = RouteWorkerStart {
            id,
            from: Timestamp(0),
        };
        let mut entries = BTreeMap::from_iter(identity.map(|value| ("!".to_owned(), value)));
        for (name, state) in &self.by_name {
            for (prefix, value) in [
                ("", state.start),
                ("!", identity.filter(|_| state.is_confined)),
                ("#", state.has_short_ids.then_some(flag)),
                ("/", state.has_plain_format.then_some(flag)),
            ] {
                entries.extend(value.map(|value| (format!("{prefix}{name}"), value)));
            }
        }
        entries.encode(encoder)
    }
}

impl<Context> Decode<Context> for EndpointStates {
    fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
        let mut entries: BTreeMap<String, RouteWorkerStart> = Decode::decode(decoder)?;
        let identity = entries.remove("!").map(|value| value.from);
        let mut by_name = BTreeMap::<String, EndpointState>::new();
        for (key, value) in entries {
            let name = key.strip_prefix(['!', '#', '/']).unwrap_or(&key);
            let state = by_name.entry(name.to_owned()).or_default();
            match key.chars().next() {
                Some('!') => state.is_confined = true,
                Some('#') => state.has_short_ids = true,
                Some('/') => state.has_plain_format = true,
                _ => state.start = Some(value),
            }
        }
        Ok(Self { identity, by_name })
    }
}

bincode::impl_borrow_decode!(EndpointStates);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::codec;

    #[test]
    fn states_have_the_bytes_of_release_0_4() {
        let mut states = EndpointStates {
            identity: Some(Timestamp(9)),
            ..EndpointStates::default()
        };
        let routed = EndpointState {
            start: Some(RouteWorkerStart {
                id: RouteWorkerId(3),
                from: Timestamp(5),
            }),
            has_short_ids: true,
            ..EndpointState::default()
        };
        let unrouted = EndpointState {
            is_confined: true,
            has_plain_format: true,
            ..EndpointState::default()
        };
        states.insert("M", routed);
        states.insert("n", unrouted);
        states.insert("o", EndpointState::default());
        let bytes = b"\x01\x05\x01!\0\x09\x02!n\0\x09\x02#m\0\0\x02/n\0\0\x01m\x03\x05";
        assert_eq!(codec::encode(1, &states), bytes);
        assert_eq!(codec::decode(1, bytes), Ok((1, states)));
    }
}
