//! The tree of a condition.

use super::function::Function;
use super::value::{Type, Value};
use super::window::WindowCall;

#[derive(Debug, Clone)]
pub(super) enum Expression {
    Constant(Value<'static>),
    /// `name`
    Application(String),
    /// `$name`, stored with its `$`: the system property, or else the application property of that name.
    SystemOrApplication(String),
    /// `{$name}`
    System(String),
    Body(Vec<Step>),
    /// `field('name')`
    Field(String),
    /// `measurement('name')`
    Measurement(String),
    /// `avg('name', '15m')`
    Window(Box<WindowCall>),
    /// `$value`
    Selected,
    Item(Vec<Step>),
    Twin(Vec<Step>),
    /// The operand, or undefined if that is null. It has no syntax.
    NonNull(Box<Expression>),
    Not(Box<Expression>),
    Negate(Box<Expression>),
    /// Operators of one precedence, applied from the left. A list, so that a long chain does not nest deeply.
    Chain(Box<Expression>, Vec<(Operator, Expression)>),
    Call(&'static Function, Vec<Expression>),
}

impl Expression {
    /// Returns whether this is a value in the message's body, or is computed from such values.
    pub(super) fn is_in_body(&self) -> bool {
        matches!(
            self,
            Self::Body(_) | Self::Field(_) | Self::Measurement(_) | Self::Window(_)
        )
    }
}

/// One step of a path.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    Field(String),
    Index(usize),
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Operator {
    Coalesce,
    Or,
    And,
    Equal,
    NotEqual,
    Less,
    LessOrEqual,
    Greater,
    GreaterOrEqual,
    Add,
    Subtract,
    Concatenate,
    Multiply,
    Divide,
    Remainder,
}

impl Operator {
    /// The precedence of `NOT`, which stands between `AND` and `=` as in SQL.
    pub(super) const NOT: u8 = 3;
    /// The precedence of unary `+` and `-`.
    pub(super) const SIGN: u8 = 8;

    /// Returns the operator's precedence. A higher value binds tighter.
    pub(super) fn precedence(self) -> u8 {
        match self {
            Self::Coalesce => 0,
            Self::Or => 1,
            Self::And => 2,
            Self::Equal | Self::NotEqual => 4,
            Self::Less | Self::LessOrEqual | Self::Greater | Self::GreaterOrEqual => 5,
            Self::Add | Self::Subtract | Self::Concatenate => 6,
            Self::Multiply | Self::Divide | Self::Remainder => 7,
        }
    }

    /// Returns whether this is one of `<`, `<=`, `>` and `>=`.
    pub(super) fn orders(self) -> bool {
        self.precedence() == Self::Less.precedence()
    }

    /// Returns the type of both operands and of the result; `None` for comparisons and `??`.
    pub(super) fn operand_type(self) -> Option<Type> {
        match self {
            Self::Or | Self::And => Some(Type::Bool),
            Self::Concatenate => Some(Type::Text),
            Self::Add | Self::Subtract | Self::Multiply | Self::Divide | Self::Remainder => {
                Some(Type::Number)
            }
            _ => None,
        }
    }
}
