//! Evaluates a condition as far as it does not depend on some of its paths.

use super::{Lookup, Program, Slot};
use crate::query::ast::{Expr, Literal};

impl Program {
    /// Returns the condition with each test of a path that `is_unknown` replaced by the constant that favours
    /// `outcome`.
    ///
    /// With `false`, a row matches only if it would whatever the unknown values are. With `true`, it matches if it
    /// might.
    #[must_use]
    pub fn assuming(&self, is_unknown: impl Fn(&Lookup) -> bool, outcome: bool) -> Self {
        let is_unknown = |slot: &Slot| is_unknown(self.lookup(*slot));
        let filter = self.filter.as_ref();
        Self {
            filter: filter.map(|filter| assume(filter, &is_unknown, outcome)),
            equalities: Vec::new(),
            ..self.clone()
        }
    }
}

fn assume(expr: &Expr<Slot>, is_unknown: &impl Fn(&Slot) -> bool, outcome: bool) -> Expr<Slot> {
    let each = |terms: &[Expr<Slot>]| {
        Vec::from_iter(terms.iter().map(|term| assume(term, is_unknown, outcome)))
    };
    match expr {
        Expr::Not(inner) => Expr::Not(Box::new(assume(inner, is_unknown, !outcome))),
        Expr::All(terms) => Expr::All(each(terms)),
        Expr::Any(terms) => Expr::Any(each(terms)),
        test => {
            let mut reads_unknown = false;
            test.map(&mut |slot| reads_unknown |= is_unknown(slot));
            if reads_unknown {
                Expr::Literal(Literal::Bool(outcome))
            } else {
                test.clone()
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::{Source, Value};

    #[test]
    fn an_assumption_decides_only_what_depends_on_the_unknown_paths() {
        // Every tag is true, and the status is unknown.
        for (condition, expected) in [
            ("status = 'x'", [false, true]),
            ("NOT (status = 'x')", [false, true]),
            ("tags.a = true OR status = 'x'", [true, true]),
            ("tags.a = true AND status = 'x'", [false, true]),
            ("tags.a = 'x' AND status = 'x'", [false, false]),
            ("NOT (tags.a = false AND IS_DEFINED(status))", [true, true]),
        ] {
            let program = Program::of_condition(condition, Source::Devices).unwrap();
            let matches = [false, true].map(|outcome| {
                let assumed = program.assuming(|lookup| !lookup.is_property(), outcome);
                assumed.keeps(&|_| Value::Bool(true))
            });
            assert_eq!(matches, expected, "{condition}");
        }
    }
}
