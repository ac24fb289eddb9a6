//! Encodes the meta state in the layout for the cluster's level, and decodes the layout of any version.
//!
//! At the first level the encoding matches release 0.1, so that release can still read the snapshots and the stored
//! state.

use bincode::de::Decoder;
use bincode::enc::Encoder;
use bincode::error::{DecodeError, EncodeError};
use bincode::{Decode, Encode};
use roost_model::Level;
use roost_model::codec::Version;

use super::MetaState;
use crate::meta::version::decode_since;

/// The meta state without the parts that have rows of their own: hubs, routing and documents.
pub(crate) struct Head<'a>(pub(crate) &'a MetaState);

impl Encode for Head<'_> {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.0.encode_with(&MetaState::default(), encoder)
    }
}

impl Encode for MetaState {
    fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
        self.encode_with(self, encoder)
    }
}

impl MetaState {
    /// Encodes this state with the hubs, routing and documents of `hubs`.
    fn encode_with<E: Encoder>(
        &self,
        hubs: &MetaState,
        encoder: &mut E,
    ) -> Result<(), EncodeError> {
        self.cluster.encode(encoder)?;
        self.nodes.encode(encoder)?;
        self.retired.encode(encoder)?;
        hubs.hubs.encode(encoder)?;
        if self.level > Level::FIRST {
            self.level.encode(encoder)?;
        }
        if self.level >= Level::HUBS {
            self.last_hub.encode(encoder)?;
            self.revision.encode(encoder)?;
            self.cluster_key.encode(encoder)?;
            self.certificates.encode(encoder)?;
        }
        if self.level >= Level::MOVES {
            self.homes.encode(encoder)?;
            self.moving.encode(encoder)?;
            self.usage.encode(encoder)?;
            self.addresses.encode(encoder)?;
        }
        if self.level >= Level::ROUTES {
            hubs.routing.encode(encoder)?;
        }
        if self.level >= Level::DOCUMENTS {
            hubs.documents.encode(encoder)?;
            self.first_events.encode(encoder)?;
            self.restores.encode(encoder)?;
            self.topology.encode(encoder)?;
        }
        Ok(())
    }
}

impl Decode<Version> for MetaState {
    fn decode<D: Decoder<Context = Version>>(decoder: &mut D) -> Result<MetaState, DecodeError> {
        Ok(MetaState {
            cluster: Decode::decode(decoder)?,
            nodes: Decode::decode(decoder)?,
            retired: Decode::decode(decoder)?,
            hubs: Decode::decode(decoder)?,
            level: decode_since(Level::UPGRADES, decoder)?,
            last_hub: decode_since(Level::HUBS, decoder)?,
            revision: decode_since(Level::HUBS, decoder)?,
            cluster_key: decode_since(Level::HUBS, decoder)?,
            certificates: decode_since(Level::HUBS, decoder)?,
            homes: decode_since(Level::MOVES, decoder)?,
            moving: decode_since(Level::MOVES, decoder)?,
            usage: decode_since(Level::MOVES, decoder)?,
            addresses: decode_since(Level::MOVES, decoder)?,
            routing: decode_since(Level::ROUTES, decoder)?,
            documents: decode_since(Level::DOCUMENTS, decoder)?,
            first_events: decode_since(Level::DOCUMENTS, decoder)?,
            restores: decode_since(Level::DOCUMENTS, decoder)?,
            topology: decode_since(Level::DOCUMENTS, decoder)?,
        })
    }
}

bincode::impl_borrow_decode_with_context!(MetaState, Version);
