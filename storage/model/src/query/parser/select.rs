//! Parsing of `SELECT`, `FROM`, `GROUP BY` and `ORDER BY`.

use super::super::ast::{
    Aggregate, AggregateFunction, Item, OrderKey, Path, Projection, Query, Select, Source,
};
use super::super::lexer::Kind;
use super::check::{Offsets, column_names};
use super::{DEVICES_ALIAS, Parsed, Parser};
use crate::query::number::Number;

impl Parser<'_> {
    pub(super) fn query(&mut self) -> Parsed<Query> {
        let mut offsets = Offsets::default();
        self.expect_keyword("SELECT")?;
        let top = self.top()?;
        let select = self.select(&mut offsets)?;
        self.expect_keyword("FROM")?;
        let source = self.source()?;
        let filter = if self.take_keyword("WHERE") {
            Some(self.expression()?.expr)
        } else {
            None
        };
        let mut group_by = Vec::new();
        if self.take_keyword("GROUP") {
            self.expect_keyword("BY")?;
            group_by = split_offsets(
                self.list(|parser| parser.path_with_offset())?,
                &mut offsets.groups,
            );
        }
        let mut order_by = Vec::new();
        if self.take_keyword("ORDER") {
            self.expect_keyword("BY")?;
            let columns = column_names(&select);
            order_by = split_offsets(
                self.list(|parser| parser.order_key(&columns))?,
                &mut offsets.orders,
            );
        }
        if !matches!(self.kind(), Kind::End) {
            return self.expected("the end of the query");
        }
        let query = Query {
            top,
            select,
            source,
            filter,
            group_by,
            order_by,
        };
        offsets.check(self, query)
    }

    /// Parses a condition as a query for the ids of the twins that meet it.
    pub(super) fn condition(&mut self, source: Source) -> Parsed<Query> {
        self.source = source;
        let mut has_filter = !self.take_symbol("*");
        if has_filter && self.take_keyword("FROM") {
            let at = self.at();
            self.source = self.source()?;
            if self.source == Source::Jobs {
                return Err(self.error(at, "expected devices or devices.modules"));
            }
            has_filter = self.take_keyword("WHERE") && !self.take_symbol("*");
        }
        let filter = has_filter.then(|| self.expression()).transpose()?;
        if !matches!(self.kind(), Kind::End) {
            return self.expected("the end of the condition");
        }
        let id = Path::new(vec!["deviceId".to_owned()]).map(|path| Item {
            projection: Projection::Path(path),
            alias: None,
        });
        Ok(Query {
            top: None,
            select: Select::Items(id.into_iter().collect()),
            source: self.source,
            filter: filter.map(|parsed| parsed.expr),
            group_by: Vec::new(),
            order_by: Vec::new(),
        })
    }

    fn top(&mut self) -> Parsed<Option<u64>> {
        if !self.take_keyword("TOP") {
            return Ok(None);
        }
        match self.kind() {
            Kind::Number(Number::Int(count)) => {
                let count = u64::try_from(*count).unwrap_or(0);
                self.advance();
                Ok(Some(count))
            }
            _ => self.expected("a whole number of rows"),
        }
    }

    fn select(&mut self, offsets: &mut Offsets) -> Parsed<Select> {
        offsets.select = self.at();
        if self.take_symbol("*") {
            return Ok(Select::All);
        }
        let items = self.list(Self::item)?;
        Ok(Select::Items(split_offsets(items, &mut offsets.items)))
    }

    fn item(&mut self) -> Parsed<(usize, Item)> {
        let at = self.at();
        let is_call = matches!(self.peek_kind(), Kind::Symbol("("));
        let projection = match self.kind() {
            Kind::Word(word) if is_call => match aggregate_function(word) {
                Some(function) => Projection::Aggregate(self.aggregate(function)?),
                None => return self.expected("COUNT, AVG, SUM, MIN, MAX or a path"),
            },
            _ => Projection::Path(self.path()?),
        };
        let alias = if self.take_keyword("AS") {
            self.extend_name();
            Some(self.first_name()?)
        } else {
            None
        };
        Ok((at, Item { projection, alias }))
    }

    fn aggregate(&mut self, function: AggregateFunction) -> Parsed<Aggregate> {
        self.advance();
        self.expect_symbol("(")?;
        let path = match function {
            AggregateFunction::Count if self.is_symbol(")") => None,
            AggregateFunction::Count if self.take_symbol("*") => None,
            _ => Some(self.path()?),
        };
        self.expect_symbol(")")?;
        Ok(Aggregate { function, path })
    }

    pub(super) fn source(&mut self) -> Parsed<Source> {
        if let Kind::Word(word) = *self.kind()
            && word.eq_ignore_ascii_case(DEVICES_ALIAS)
        {
            self.advance();
        } else if !self.take_name("devices") {
            return self.expected("devices or devices.modules");
        }
        if !self.take_symbol(".") {
            return Ok(Source::Devices);
        }
        if self.take_name("modules") {
            return Ok(Source::Modules);
        }
        if self.take_name("jobs") {
            return Ok(Source::Jobs);
        }
        self.expected("modules or jobs")
    }

    /// Consumes the next token if it is `name`, ignoring case.
    fn take_name(&mut self, name: &'static str) -> bool {
        let Kind::Word(word) = *self.kind() else {
            return false;
        };
        let found = word.eq_ignore_ascii_case(name);
        if found {
            self.advance();
        }
        found
    }

    fn path_with_offset(&mut self) -> Parsed<(usize, Path)> {
        Ok((self.at(), self.path()?))
    }

    fn order_key(&mut self, columns: &[String]) -> Parsed<(usize, OrderKey)> {
        let at = self.at();
        let path = self.column_or_path(columns)?;
        let descending = self.take_keyword("DESC");
        if !descending {
            self.take_keyword("ASC");
        }
        Ok((at, OrderKey { path, descending }))
    }
}

/// Returns the aggregate function that a word names.
pub(super) fn aggregate_function(word: &str) -> Option<AggregateFunction> {
    AggregateFunction::ALL
        .into_iter()
        .find(|function| function.name().eq_ignore_ascii_case(word))
}

fn split_offsets<T>(found: Vec<(usize, T)>, offsets: &mut Vec<usize>) -> Vec<T> {
    let (at, values): (Vec<_>, Vec<_>) = found.into_iter().unzip();
    *offsets = at;
    values
}
