//! The versions of the meta group's rows and commands.

use bincode::Decode;
use bincode::de::Decoder;
use bincode::error::DecodeError;
use roost_model::Level;
use roost_model::codec::Version;

/// The current version. Version 2 added hub configuration with limits (see [`super::settings`]); 3, start marks (see
/// [`crate::meta::start`]); 4, the level; 5, multiple hubs; 6, moves and addresses; 7, routes; 8, documents, zones and
/// per-hub rows.
pub(crate) const VERSION: u8 = version_of(Level::NEWEST);

/// Returns the encoding version for the state and commands of `level`.
pub(crate) const fn version_of(level: Level) -> u8 {
    level.0 + 2
}

/// Decodes a field added in `level`, or returns its default for older versions.
pub(crate) fn decode_since<T: Decode<Version> + Default>(
    level: Level,
    decoder: &mut impl Decoder<Context = Version>,
) -> Result<T, DecodeError> {
    if decoder.context().0 >= version_of(level) {
        T::decode(decoder)
    } else {
        Ok(T::default())
    }
}
