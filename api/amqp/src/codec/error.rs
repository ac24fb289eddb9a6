//! Decoding errors.

use thiserror::Error;

use super::Descriptor;

/// Malformed input. Reported as `amqp:decode-error`, or by closing the socket if the connection is not yet open.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DecodeError {
    /// A declared length extends past the end of the input or of the enclosing value.
    #[error("unexpected end of input")]
    Truncated,
    /// See [`MAX_DEPTH`](crate::limits::MAX_DEPTH).
    #[error("values are nested too deeply")]
    TooDeep,
    /// See [`MAX_VALUES`](crate::limits::MAX_VALUES).
    #[error("there are too many values")]
    TooManyValues,
    /// No type has this constructor.
    #[error("{0:#04x} is not a constructor")]
    UnknownConstructor(u8),
    /// The value has the wrong type for its field.
    #[error("{found:#04x} is not a constructor of {expected}")]
    WrongType {
        /// Name of the type.
        expected: &'static str,
        /// The constructor in the input.
        found: u8,
    },
    /// The value is invalid for its type.
    #[error("the value is not a valid {0}")]
    InvalidValue(&'static str),
    /// The composite type is not allowed at this position.
    #[error("descriptor {0} is not expected here")]
    UnexpectedDescriptor(Descriptor),
    /// The standard does not define this symbolic descriptor.
    #[error("unknown symbolic descriptor")]
    UnknownDescriptor,
    /// A mandatory field is null or absent.
    #[error("the mandatory field {0} is missing")]
    MissingField(&'static str),
    /// The size of a compound value and its count contradict one another.
    #[error("the size of a list, map or array does not match its element count")]
    SizeMismatch,
    /// An array has zero-width or described elements. The former would let a few bytes declare any count, and the
    /// latter would copy the descriptor for each element. No client sends either.
    #[error("an array of zero-width values or of described values is not supported")]
    UnsupportedArray,
    /// Bytes remain after the last value.
    #[error("there are bytes after the last value")]
    Trailing,
}
