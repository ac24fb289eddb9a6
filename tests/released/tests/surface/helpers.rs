//! Type assertions for the generated checks. None of them runs.
//!
//! Arguments and results are passed in tuples, because Rust does not coerce the fields of a tuple value.

use std::ops::Deref;

/// A function that takes exactly the types of the tuple `Arguments`.
pub(crate) trait Function<Arguments> {
    type Output;
}

/// Implements [`Function`] for this number of arguments and every smaller one.
macro_rules! impl_function {
    ($($first:ident $($rest:ident)*)?) => {
        impl<Callee, Output, $($first, $($rest),*)?> Function<($($first, $($rest),*)?)> for Callee
        where
            Callee: FnOnce($($first, $($rest),*)?) -> Output,
        {
            type Output = Output;
        }
        $(impl_function!($($rest)*);)?
    };
}

impl_function!(A B C D E F G H I J);

pub(crate) fn call<A, F: Function<A>>(_: F, _: A) -> (F::Output,) {
    any()
}

pub(crate) fn awaited<F: Future>(_: (F,)) -> (F::Output,) {
    any()
}

pub(crate) fn sendable<T: Send>(value: T) -> T {
    value
}

pub(crate) fn has_type<T: ?Sized>(_: impl Deref<Target = T>) {}

pub(crate) const fn any<T>() -> T {
    panic!("the checks are compiled, never run")
}
