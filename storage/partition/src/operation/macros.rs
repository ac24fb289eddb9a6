//! Expands the table of operations.

/// Defines `Operation` with its encoding, and `Output`. `$it` names the operation in a row's size.
macro_rules! operations {
    (|$it:ident| $($name:ident $tags:tt -> $output:ty $(, $size:expr)? $(=> $level:expr)?;)*) => {
        $(pub use op::$name;)*

        /// A change to a partition.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Operation {
            $($name(Box<$name>),)*
        }

        /// What the [`Operation`] of the same name has returned.
        #[derive(Debug, Clone, PartialEq)]
        pub enum Output {
            $($name($output),)*
        }

        impl Operation {
            /// Returns the minimum cluster level for this operation, which the proposer enforces.
            pub fn level(&self) -> Level {
                match self {
                    $(Self::$name(_) => Level::FLOOR$(.max($level))?,)*
                }
            }

            fn variable_size(&self) -> usize {
                match self {
                    $($(Self::$name($it) => $size,)?)*
                    _ => 0,
                }
            }

            fn dispatch(self, context: &mut Context<'_>) -> Result<Output, Stop> {
                Ok(match self {
                    $(Self::$name(op) => Output::$name(op.apply(context)?.into()),)*
                })
            }
        }

        impl bincode::Encode for Operation {
            fn encode<E: bincode::enc::Encoder>(
                &self,
                encoder: &mut E,
            ) -> Result<(), bincode::error::EncodeError> {
                match self {
                    $(Self::$name(op) => {
                        <[u8; _] as bincode::Encode>::encode(&$tags, encoder)?;
                        bincode::Encode::encode(op, encoder)
                    })*
                }
            }
        }

        impl<C> bincode::Decode<C> for Operation {
            fn decode<D: bincode::de::Decoder<Context = C>>(
                decoder: &mut D,
            ) -> Result<Self, bincode::error::DecodeError> {
                let mut tags = [0_u8; 2];
                for length in 1..=tags.len() {
                    tags[length - 1] = bincode::Decode::decode(decoder)?;
                    match tags[..length] {
                        $($tags => return bincode::Decode::decode(decoder).map(Self::$name),)*
                        _ => {}
                    }
                }
                Err(bincode::error::DecodeError::OtherString(format!(
                    "no operation has the tags {tags:?}"
                )))
            }
        }

        bincode::impl_borrow_decode!(Operation);

        $(impl From<$name> for Operation {
            fn from(op: $name) -> Self {
                Self::$name(Box::new(op))
            }
        }

        impl TypedOperation for $name {
            type Output = $output;

            fn extract_output(output: Output) -> Option<$output> {
                match output {
                    Output::$name(output) => Some(output),
                    _ => None,
                }
            }
        })*
    };
}

pub(super) use operations;
