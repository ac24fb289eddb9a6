//! Uses every released public Rust item, so a breaking change is a compile error in this program.
//!
//! Fix such an error in the library, not in the record. See `tests/released/README.md`.

#![recursion_limit = "256"]

mod helpers;

mod release_36eda4f {
    #![allow(warnings, clippy::all, reason = "generated code")]

    use crate::helpers::*;

    include!("../../36eda4f/surface.rs.in");
}

mod release_1d6d079 {
    #![allow(warnings, clippy::all, reason = "generated code")]

    use crate::helpers::*;

    include!("../../1d6d079/surface.rs.in");
}

mod release_483524f {
    #![allow(warnings, clippy::all, reason = "generated code")]

    use crate::helpers::*;

    include!("../../483524f/surface.rs.in");
}

mod release_650049c {
    #![allow(warnings, clippy::all, reason = "generated code")]

    use crate::helpers::*;

    include!("../../650049c/surface.rs.in");
}

#[test]
fn code_written_against_a_release_still_compiles() {}
