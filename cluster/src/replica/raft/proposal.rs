//! The command of a log entry. The leader compresses it once, for the network and for the logs of all replicas.

use std::{fmt, io};

use bytes::Bytes;

/// A shorter command fills no more disk pages than its compressed form.
const MIN_COMPRESSED_BYTES: usize = 4 << 10;
/// No proposal is larger, so a damaged length cannot exhaust memory.
const MAX_COMMAND_BYTES: usize = 16 << 20;

/// An encoded command, opaque to everything but the group's state machine.
#[derive(Clone, PartialEq, Eq)]
pub(crate) enum Proposal {
    Plain(Bytes),
    /// The command's length as a little-endian `u32`, and an LZ4 block.
    Compressed(Bytes),
}

impl Proposal {
    /// Compresses a command if that saves at least an eighth.
    pub(crate) fn compress(command: Bytes) -> Self {
        if (MIN_COMPRESSED_BYTES..=MAX_COMMAND_BYTES).contains(&command.len()) {
            let compressed = lz4_flex::block::compress_prepend_size(&command);
            if compressed.len() <= command.len() / 8 * 7 {
                return Self::Compressed(compressed.into());
            }
        }
        Self::Plain(command)
    }

    /// Returns the bytes that are stored and sent.
    pub(super) fn stored(&self) -> &Bytes {
        let (Self::Plain(bytes) | Self::Compressed(bytes)) = self;
        bytes
    }

    /// Returns the uncompressed length.
    pub(super) fn command_bytes(&self) -> usize {
        match self {
            Self::Plain(bytes) => bytes.len(),
            Self::Compressed(bytes) => bytes
                .first_chunk()
                .map_or(0, |length| u32::from_le_bytes(*length) as usize),
        }
    }

    /// Returns the uncompressed command.
    pub(crate) fn command(&self) -> io::Result<Bytes> {
        match self {
            Self::Plain(bytes) => Ok(bytes.clone()),
            Self::Compressed(_) if self.command_bytes() > MAX_COMMAND_BYTES => {
                Err(io::Error::other("a compressed log entry is too long"))
            }
            Self::Compressed(bytes) => lz4_flex::block::decompress_size_prepended(bytes)
                .map(Bytes::from)
                .map_err(io::Error::other),
        }
    }
}

impl fmt::Debug for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "Proposal({} bytes)", self.command_bytes())
    }
}

impl fmt::Display for Proposal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        fmt::Debug::fmt(self, f)
    }
}

#[cfg(test)]
mod tests {
    use rand::rngs::StdRng;
    use rand::{Rng as _, SeedableRng as _};

    use super::*;

    #[test]
    fn only_long_compressible_commands_are_compressed() {
        let text = Bytes::from("reading ".repeat(1000));
        let mut random = vec![0; 8000];
        StdRng::seed_from_u64(1).fill_bytes(&mut random);
        for (command, is_compressed) in [
            (text.clone(), true),
            (text.slice(..1000), false),
            (random.into(), false),
        ] {
            let proposal = Proposal::compress(command.clone());
            assert_eq!(*proposal.stored() != command, is_compressed);
            assert_eq!(proposal.command_bytes(), command.len());
            assert_eq!(proposal.command().unwrap(), command);
        }
    }

    #[test]
    fn damaged_bytes_are_an_error() {
        for bytes in [&[][..], &[0xff; 8], &[9, 0, 0, 0, 0xf0]] {
            assert!(Proposal::Compressed(bytes.into()).command().is_err());
        }
    }
}
