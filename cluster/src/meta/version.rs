//! The versions of the meta group's rows and commands.

use bincode::Decode;
use bincode::de::Decoder;
use bincode::error::DecodeError;
use roost_model::Level;
use roost_model::codec::Version;

/// Since 2 a hub has a configuration, with limits in it (see [`super::settings`]); since 3 starts have marks
/// (see [`crate::meta::start`]); since 4 the state has a level; since 5 it may have further hubs; since 6 moves and
/// addresses; since 7 routes; since 8 documents, zones, and a row for each hub.
pub(crate) const VERSION: u8 = version_of(Level::NEWEST);

/// In which version a cluster of a level writes its state, and proposes the commands of that level.
pub(crate) const fn version_of(level: Level) -> u8 {
    level.0 + 2
}

/// Reads a field that is stored since a level; older bytes give its default.
pub(crate) fn decode_since<T: Decode<Version> + Default>(
    level: Level,
    decoder: &mut impl Decoder<Context = Version>,
) -> Result<T, DecodeError> {
    match decoder.context().0 >= version_of(level) {
        true => T::decode(decoder),
        false => Ok(T::default()),
    }
}
