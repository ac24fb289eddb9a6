//! Enums whose variants have a stored code and a public name.

/// Declares an enum from lines of `Variant = code, "name";`. Codes are stored in records and never reused.
macro_rules! coded_enum {
    (
        $(#[$attribute:meta])*
        pub enum $type:ident;
        $($(#[$doc:meta])* $variant:ident = $code:literal, $name:literal;)*
    ) => {
        $(#[$attribute])*
        #[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
        #[repr(u8)]
        pub enum $type {
            $($(#[$doc])* $variant = $code,)*
        }

        impl $type {
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the name that readers of events see.
            pub const fn name(self) -> &'static str {
                match self {
                    $(Self::$variant => $name,)*
                }
            }

            /// Returns the stored code.
            pub const fn code(self) -> u8 {
                self as u8
            }

            pub const fn from_code(code: u8) -> Option<Self> {
                match code {
                    $($code => Some(Self::$variant),)*
                    _ => None,
                }
            }
        }
    };
}

pub(super) use coded_enum;
