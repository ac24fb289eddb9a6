//! Builds the tree of a condition by precedence climbing, and checks its types on the way.

use std::ops::Range;

use super::expression::{Expression, Operator, Step};
use super::function::Function;
use super::lexer::{Spanned, Token, malformed_number, tokenize};
use super::value::{Type, Value};
use super::window::{WindowCall, WindowFunction};
use super::{Condition, Dialect, SpannedError};
use crate::limits::MAX_CONDITION_DEPTH;

const RESERVED: [&str; 4] = ["select", "from", "where", "into"];
/// Unsupported SQL operators, with hints.
const UNSUPPORTED: [(&str, &str); 3] = [
    ("in", "write a = 'x' OR a = 'y'"),
    ("like", "use starts_with, ends_with or contains"),
    ("is", "use is_null or is_defined"),
];

struct Parser<'p> {
    text: &'p str,
    rest: &'p [Spanned<'p>],
    /// The end offset of the last consumed token.
    end: usize,
    depth: usize,
    dialect: Dialect,
    reads_twin: bool,
    system_names: Vec<String>,
}

/// An expression with its type and its byte range in the condition.
struct TypedExpr(Expression, Type, Range<usize>);

pub(super) fn parse(
    text: &str,
    tokens: &[Spanned<'_>],
    dialect: Dialect,
) -> Result<Condition, SpannedError> {
    let mut parser = Parser {
        text,
        rest: tokens,
        end: 0,
        depth: 0,
        dialect,
        reads_twin: false,
        system_names: Vec::new(),
    };
    let TypedExpr(expression, result, _) = match tokens {
        [] => TypedExpr(Expression::Constant(Value::Bool(true)), Type::Bool, 0..0),
        _ => parser.binary(0)?,
    };
    if !parser.rest.is_empty() {
        return Err(parser.expected("an operator"));
    }
    Ok(Condition {
        expression,
        result,
        system_names: parser.system_names,
        reads_twin: parser.reads_twin,
        malformed_number: malformed_number(tokens).map(str::to_owned),
    })
}

impl<'p> Parser<'p> {
    fn peek(&self) -> Option<&'p Token<'p>> {
        self.rest.first().map(|(token, _)| token)
    }

    fn next_range(&self) -> Range<usize> {
        let first = self.rest.first();
        first.map_or(self.end..self.end, |(_, range)| range.clone())
    }

    fn advance(&mut self) {
        self.end = self.next_range().end;
        self.rest = self.rest.get(1..).unwrap_or_default();
    }

    fn accept(&mut self, symbol: char) -> bool {
        let found = self.peek() == Some(&Token::Punctuation(symbol));
        if found {
            self.advance();
        }
        found
    }

    fn require(&mut self, symbol: char) -> Result<(), SpannedError> {
        if self.accept(symbol) {
            Ok(())
        } else {
            Err(self.expected(&symbol.to_string()))
        }
    }

    fn expected(&self, description: &str) -> SpannedError {
        let found = &self.text[self.next_range()];
        let unsupported = UNSUPPORTED
            .iter()
            .find(|(word, _)| word.eq_ignore_ascii_case(found));
        let message = match unsupported {
            Some((_, advice)) => format!("there is no operator {found}: {advice}"),
            None if found.is_empty() => format!("expected {description}, but the condition ends"),
            None => format!("expected {description}, found {found}"),
        };
        SpannedError(message, self.next_range())
    }

    /// Parses an operand and all following operators of at least the given precedence.
    fn binary(&mut self, min_precedence: u8) -> Result<TypedExpr, SpannedError> {
        let TypedExpr(first, mut type_so_far, Range { start, .. }) = self.unary()?;
        let mut operations = Vec::new();
        while let Some(Token::Operator(operator)) = self.peek()
            && operator.precedence() >= min_precedence
        {
            let left = start..self.end;
            self.advance();
            let right = self.binary(operator.precedence() + 1)?;
            type_so_far = match operator.operand_type() {
                Some(required) => {
                    self.check(type_so_far, required, left)?;
                    self.check(right.1, required, right.2)?;
                    required
                }
                None if *operator != Operator::Coalesce => {
                    self.check_comparable((type_so_far, left), (right.1, right.2))?;
                    Type::Bool
                }
                None if type_so_far == right.1 => type_so_far,
                None => Type::Any,
            };
            operations.push((*operator, right.0));
        }
        let expression = if operations.is_empty() {
            first
        } else {
            Expression::Chain(Box::new(first), operations)
        };
        Ok(TypedExpr(expression, type_so_far, start..self.end))
    }

    fn unary(&mut self) -> Result<TypedExpr, SpannedError> {
        let range = self.next_range();
        if self.depth > MAX_CONDITION_DEPTH {
            let message = format!("a condition nests at most {MAX_CONDITION_DEPTH} deep");
            return Err(SpannedError(message, range));
        }
        self.depth += 1;
        let (expression, expr_type) = match self.peek() {
            Some(Token::Word(word)) if word.eq_ignore_ascii_case("not") => {
                let operand = self.unary_operand(Operator::NOT, Type::Bool)?;
                (Expression::Not(Box::new(operand)), Type::Bool)
            }
            Some(Token::Operator(Operator::Subtract)) => {
                let operand = self.unary_operand(Operator::SIGN, Type::Number)?;
                (Expression::Negate(Box::new(operand)), Type::Number)
            }
            Some(Token::Operator(Operator::Add)) => (
                self.unary_operand(Operator::SIGN, Type::Number)?,
                Type::Number,
            ),
            _ => self.primary()?,
        };
        self.depth -= 1;
        Ok(TypedExpr(expression, expr_type, range.start..self.end))
    }

    /// Consumes a prefix operator and parses its operand.
    fn unary_operand(
        &mut self,
        precedence: u8,
        required: Type,
    ) -> Result<Expression, SpannedError> {
        self.advance();
        let TypedExpr(operand, found, range) = self.binary(precedence)?;
        self.check(found, required, range)?;
        Ok(operand)
    }

    fn primary(&mut self) -> Result<(Expression, Type), SpannedError> {
        if self.accept('(') {
            let TypedExpr(inner, inner_type, _) = self.binary(0)?;
            self.require(')')?;
            return Ok((inner, inner_type));
        }
        if self.accept('{') {
            return self.system_property();
        }
        let (value, expr_type) = match self.peek() {
            Some(Token::Number(number)) => (Value::Number(*number), Type::Number),
            Some(Token::Text(text)) => (Value::text(text.clone()), Type::Text),
            Some(Token::Word(word)) => match word.to_ascii_lowercase().as_str() {
                "true" => (Value::Bool(true), Type::Bool),
                "false" => (Value::Bool(false), Type::Bool),
                "null" => (Value::Null, Type::Any),
                "undefined" => (Value::Undefined, Type::Any),
                lower if RESERVED.contains(&lower) => {
                    let message = format!("a condition is one expression, without {word}");
                    return Err(SpannedError(message, self.next_range()));
                }
                _ => return self.name_or_call(word),
            },
            _ => return Err(self.expected("a value")),
        };
        self.advance();
        Ok((Expression::Constant(value), expr_type))
    }

    /// Parses the rest of `{$name}`.
    fn system_property(&mut self) -> Result<(Expression, Type), SpannedError> {
        let name = match self.peek() {
            Some(Token::Word(word)) => word.strip_prefix('$'),
            _ => None,
        };
        let name = name.ok_or_else(|| self.expected("a system property such as $contentType"))?;
        self.advance();
        self.require('}')?;
        self.system_names.push(name.to_owned());
        Ok((Expression::System(name.to_owned()), Type::Text))
    }

    /// Parses a call, a path or a property.
    fn name_or_call(&mut self, word: &str) -> Result<(Expression, Type), SpannedError> {
        let range = self.next_range();
        self.advance();
        if self.accept('(') {
            if self.dialect == Dialect::Alarm && word.eq_ignore_ascii_case("field") {
                return self.named_value("field", Expression::Field);
            }
            if self.dialect == Dialect::Alarm && word.eq_ignore_ascii_case("measurement") {
                return self.named_value("measurement", Expression::Measurement);
            }
            return match WindowFunction::named(word).filter(|_| self.dialect == Dialect::Alarm) {
                Some(function) => self.window(function),
                None => self.call(word, range),
            };
        }
        let (root, fields) = word.split_at(word.find('.').unwrap_or(word.len()));
        if root.eq_ignore_ascii_case("$body") {
            let path = self.path(fields, range.start)?;
            let expression = match path.first() {
                Some(Step::Field(_)) => Expression::Body(path),
                _ if self.dialect != Dialect::Route => Expression::Body(path),
                _ => Expression::Constant(Value::Undefined),
            };
            return Ok((expression, Type::Any));
        }
        if self.dialect == Dialect::Formula && word.eq_ignore_ascii_case("$value") {
            return Ok((Expression::Selected, Type::Any));
        }
        if self.dialect == Dialect::Formula && root.eq_ignore_ascii_case("$item") {
            return Ok((Expression::Item(self.path(fields, range.start)?), Type::Any));
        }
        if root.eq_ignore_ascii_case("$twin") {
            let path = self.path(fields, range.start)?;
            if !is_in_twin_section(&path) {
                let message = "a path into the twin begins with $twin.tags, \
                               $twin.properties.desired or $twin.properties.reported";
                return Err(SpannedError(message.into(), range.start..self.end));
            }
            self.reads_twin = true;
            return Ok((Expression::Twin(path), Type::Any));
        }
        self.system_names
            .extend(word.strip_prefix('$').map(str::to_owned));
        let expression = if word.starts_with('$') {
            Expression::SystemOrApplication(word.to_owned())
        } else {
            Expression::Application(word.to_owned())
        };
        Ok((expression, Type::Text))
    }

    /// Parses a path that starts with `fields` (`.a.b` or empty), followed by any indexes and fields.
    fn path(&mut self, fields: &str, start: usize) -> Result<Vec<Step>, SpannedError> {
        let mut path = Vec::new();
        let mut fields = fields;
        loop {
            for name in fields.split('.').skip(1) {
                if name.is_empty() {
                    return Err(SpannedError(
                        "a name is missing after a dot".into(),
                        start..self.end,
                    ));
                }
                path.push(Step::Field(name.to_owned()));
            }
            if !self.accept('[') {
                return Ok(path);
            }
            match self.peek() {
                Some(Token::Number(index)) if index.fract() == 0.0 => {
                    path.push(Step::Index(*index as usize));
                }
                Some(Token::Text(key)) if self.dialect != Dialect::Route => {
                    path.push(Step::Field(key.clone()))
                }
                _ if self.dialect != Dialect::Route => {
                    return Err(self.expected("a whole number or a key in quotes"));
                }
                _ => return Err(self.expected("a whole number")),
            }
            self.advance();
            self.require(']')?;
            fields = match self.peek() {
                Some(Token::Word(word)) if word.starts_with('.') => {
                    self.advance();
                    word
                }
                _ => "",
            };
        }
    }

    /// Parses the rest of `field('name')` or `measurement('name')`.
    fn named_value(
        &mut self,
        kind: &str,
        expression: fn(String) -> Expression,
    ) -> Result<(Expression, Type), SpannedError> {
        let name = self.literal(&format!("the name of a {kind} in quotes"))?;
        self.require(')')?;
        Ok((expression(name.to_owned()), Type::Any))
    }

    /// Parses the rest of `avg('name', 'length')`.
    fn window(&mut self, function: WindowFunction) -> Result<(Expression, Type), SpannedError> {
        let name = self.literal("the name of a measurement in quotes (define one for a field)")?;
        if !self.accept(',') {
            return Err(self.expected("a comma and a length such as '15m'"));
        }
        let range = self.next_range();
        let length = self.literal("a length in quotes, such as '15m'")?;
        let call = WindowCall::new(function, name, length).map_err(|it| SpannedError(it, range))?;
        self.require(')')?;
        Ok((Expression::Window(Box::new(call)), Type::Number))
    }

    fn literal(&mut self, description: &str) -> Result<&'p str, SpannedError> {
        let Some(Token::Text(text)) = self.peek() else {
            return Err(self.expected(description));
        };
        self.advance();
        Ok(text)
    }

    /// Parses a call after its `(`.
    fn call(
        &mut self,
        name: &str,
        range: Range<usize>,
    ) -> Result<(Expression, Type), SpannedError> {
        let function =
            Function::named(name).map_err(|message| SpannedError(message, range.clone()))?;
        let mut arguments = Vec::new();
        while !self.accept(')') {
            if !arguments.is_empty() && !self.accept(',') {
                return Err(self.expected("a comma or )"));
            }
            let TypedExpr(argument, found, at) = self.binary(0)?;
            self.check(found, function.parameter(arguments.len()), at)?;
            arguments.push(argument);
        }
        let wrong_count = |message| SpannedError(message, range.start..self.end);
        function.check_count(arguments.len()).map_err(wrong_count)?;
        Ok((Expression::Call(function, arguments), function.result))
    }

    fn check(&self, found: Type, required: Type, range: Range<usize>) -> Result<(), SpannedError> {
        if found.fits(required) {
            return Ok(());
        }
        let source = &self.text[range.clone()];
        let hint = hint(source, found, required);
        let message = format!("{source} is {found}, but {required} is needed here{hint}");
        Err(SpannedError(message, range))
    }

    fn check_comparable(
        &self,
        (left, left_range): (Type, Range<usize>),
        (right, right_range): (Type, Range<usize>),
    ) -> Result<(), SpannedError> {
        if left.fits(right) {
            return Ok(());
        }
        let range = left_range.start..right_range.end;
        let hint = [
            hint(&self.text[left_range], left, right),
            hint(&self.text[right_range], right, left),
        ];
        let message = format!("{left} cannot be compared with {right}{}", hint.concat());
        Err(SpannedError(message, range))
    }
}

/// Returns whether `text` is nothing but the name of an application property.
pub(super) fn is_property_name(text: &str) -> bool {
    let is_keyword = ["not", "true", "false", "null", "undefined"]
        .iter()
        .any(|keyword| keyword.eq_ignore_ascii_case(text));
    let is_word = matches!(tokenize(text).as_deref(), Ok([(Token::Word(_), _)]));
    is_word && !is_keyword && !text.starts_with(['$', '.'])
}

/// Returns advice for an operand of the wrong type. A bare name is usually meant as a field of the body or the twin.
fn hint(operand: &str, found: Type, required: Type) -> String {
    let conversion = match (found, required) {
        (Type::Text, Type::Number) => "properties are always text, and as_number converts them",
        (Type::Text, Type::Bool) => "properties are always text, so compare them with 'true'",
        _ => return String::new(),
    };
    // This is what a shell leaves of "$body.t" or "$twin.tags.t".
    if let Some(path) = operand.strip_prefix('.')
        && is_property_name(path)
    {
        let is_twin = matches!(path.split_once('.'), Some(("tags" | "properties", _)));
        let root = if is_twin { "$twin" } else { "$body" };
        return format!("; did you mean {root}.{path:.64}?");
    }
    if !is_property_name(operand) {
        return format!("; {conversion}");
    }
    let prefix = match operand.split_once('.') {
        Some(("body" | "twin", _)) => "$",
        Some(("tags" | "properties", _)) => "$twin.",
        _ => "$body.",
    };
    format!(
        "; did you mean {prefix}{operand:.64}? A name without $ is a message property; {conversion}"
    )
}

fn is_in_twin_section(path: &[Step]) -> bool {
    let is_field = |index: usize, required: &str| matches!(path.get(index), Some(Step::Field(name)) if name.eq_ignore_ascii_case(required));
    is_field(0, "tags")
        || is_field(0, "properties") && (is_field(1, "desired") || is_field(1, "reported"))
}
