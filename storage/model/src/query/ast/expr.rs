//! The syntax tree of conditions.

use super::super::like::LikePattern;
use super::super::number::Number;

pub(in crate::query) const ARRAY_CONTAINS: &str = "ARRAY_CONTAINS";

/// An expression. `P` is the type with which it refers to a value in a row: a path, or a slot once compiled.
#[derive(Debug, Clone, PartialEq)]
pub enum Expr<P> {
    Literal(Literal),
    /// The value at a path.
    Path(P),
    /// `-x`.
    Negate(Box<Self>),
    /// `NOT x`.
    Not(Box<Self>),
    /// `x AND y AND …`, two or more.
    All(Vec<Self>),
    /// `x OR y OR …`, two or more.
    Any(Vec<Self>),
    /// A comparison such as `x = y`.
    Compare(Comparison, Box<Self>, Box<Self>),
    /// An arithmetic operation such as `x + y`.
    Arithmetic(Arithmetic, Box<Self>, Box<Self>),
    /// `x IN [a, b]`.
    In(Box<Self>, Vec<Literal>),
    /// `x NIN [a, b]`.
    NotIn(Box<Self>, Vec<Literal>),
    /// `x LIKE 'a%'`.
    Like(Box<Self>, LikePattern),
    /// `IS_DEFINED(path)`.
    IsDefined(P),
    /// A type test such as `IS_NUMBER(x)`.
    IsOfType(TypeTest, Box<Self>),
    /// `ARRAY_CONTAINS(list, x)`.
    ArrayContains(Box<Self>, Box<Self>),
    /// A string predicate such as `startswith(x, y)`.
    Text(TextFunction, Box<Self>, Box<Self>),
}

#[derive(Debug, Clone, PartialEq)]
pub enum Literal {
    Undefined,
    Null,
    Bool(bool),
    Number(Number),
    Text(String),
    Array(Vec<Literal>),
}

/// A comparison operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Comparison {
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
}

/// An arithmetic operator.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Arithmetic {
    Add,
    Subtract,
    Multiply,
    Divide,
    Remainder,
    BitOr,
}

/// The functions that test a value's type.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TypeTest {
    Null,
    Bool,
    Number,
    Text,
    Object,
    /// Null, boolean, number or text.
    Primitive,
}

/// The predicates over two strings.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum TextFunction {
    StartsWith,
    EndsWith,
}

impl Comparison {
    pub const ALL: [Self; 6] = [
        Self::Equal,
        Self::NotEqual,
        Self::Less,
        Self::LessOrEqual,
        Self::Greater,
        Self::GreaterOrEqual,
    ];

    pub const fn symbol(self) -> &'static str {
        match self {
            Self::Equal => "=",
            Self::NotEqual => "!=",
            Self::Less => "<",
            Self::LessOrEqual => "<=",
            Self::Greater => ">",
            Self::GreaterOrEqual => ">=",
        }
    }
}

impl Arithmetic {
    pub const ALL: [Self; 6] = [
        Self::Add,
        Self::Subtract,
        Self::Multiply,
        Self::Divide,
        Self::Remainder,
        Self::BitOr,
    ];

    pub const fn symbol(self) -> &'static str {
        match self {
            Self::Add => "+",
            Self::Subtract => "-",
            Self::Multiply => "*",
            Self::Divide => "/",
            Self::Remainder => "%",
            Self::BitOr => "|",
        }
    }
}

impl TypeTest {
    pub const ALL: [Self; 6] = [
        Self::Null,
        Self::Bool,
        Self::Number,
        Self::Text,
        Self::Object,
        Self::Primitive,
    ];

    /// Returns the canonical name. Parsing is case-insensitive.
    pub const fn name(self) -> &'static str {
        match self {
            Self::Null => "IS_NULL",
            Self::Bool => "IS_BOOL",
            Self::Number => "IS_NUMBER",
            Self::Text => "IS_STRING",
            Self::Object => "IS_OBJECT",
            Self::Primitive => "IS_PRIMITIVE",
        }
    }
}

impl TextFunction {
    pub const ALL: [Self; 2] = [Self::StartsWith, Self::EndsWith];

    /// Returns the canonical name. Parsing is case-insensitive.
    pub const fn name(self) -> &'static str {
        match self {
            Self::StartsWith => "startswith",
            Self::EndsWith => "endswith",
        }
    }
}

impl<P> Expr<P> {
    /// Returns the same expression with its paths mapped by `f`.
    pub fn map<Q>(&self, f: &mut impl FnMut(&P) -> Q) -> Expr<Q> {
        let map_boxed = |inner: &Self, f: &mut _| Box::new(inner.map(f));
        match self {
            Self::Literal(literal) => Expr::Literal(literal.clone()),
            Self::Path(path) => Expr::Path(f(path)),
            Self::Negate(inner) => Expr::Negate(map_boxed(inner, f)),
            Self::Not(inner) => Expr::Not(map_boxed(inner, f)),
            Self::All(terms) => Expr::All(terms.iter().map(|term| term.map(f)).collect()),
            Self::Any(terms) => Expr::Any(terms.iter().map(|term| term.map(f)).collect()),
            Self::Compare(operator, left, right) => {
                Expr::Compare(*operator, map_boxed(left, f), map_boxed(right, f))
            }
            Self::Arithmetic(operator, left, right) => {
                Expr::Arithmetic(*operator, map_boxed(left, f), map_boxed(right, f))
            }
            Self::In(inner, list) => Expr::In(map_boxed(inner, f), list.clone()),
            Self::NotIn(inner, list) => Expr::NotIn(map_boxed(inner, f), list.clone()),
            Self::Like(inner, pattern) => Expr::Like(map_boxed(inner, f), pattern.clone()),
            Self::IsDefined(path) => Expr::IsDefined(f(path)),
            Self::IsOfType(test, inner) => Expr::IsOfType(*test, map_boxed(inner, f)),
            Self::ArrayContains(list, inner) => {
                Expr::ArrayContains(map_boxed(list, f), map_boxed(inner, f))
            }
            Self::Text(function, left, right) => {
                Expr::Text(*function, map_boxed(left, f), map_boxed(right, f))
            }
        }
    }
}
