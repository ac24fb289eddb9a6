//! The parameters `max` and `cursor` of lists that are sorted over all partitions.
//!
//! A cursor begins with the name of its list, so that it cannot be used with another list or order.

use base64::Engine as _;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use roost_model::page::{PageRange, SortedPage};

use crate::error::ApiError;
use crate::query::Query;

/// Returns the part of `list` that a request asks for.
pub(super) fn range(query: &Query, list: &str) -> Result<PageRange, ApiError> {
    let limit = query.number("max", 1..=1000, 100)? as usize;
    let Some(cursor) = query.get("cursor")? else {
        return Ok(PageRange {
            after: Vec::new(),
            limit,
        });
    };
    let bytes = URL_SAFE_NO_PAD.decode(cursor).unwrap_or_default();
    let key = bytes
        .strip_prefix(prefix(list).as_slice())
        .ok_or_else(|| ApiError::invalid("cursor is not valid for this list and order"))?;
    Ok(PageRange {
        after: key.to_vec(),
        limit,
    })
}

/// Returns the cursor of the next page, or `None` at the end of `list`.
pub(super) fn cursor<T>(page: &SortedPage<T>, list: &str) -> Option<String> {
    let mut bytes = prefix(list);
    bytes.extend_from_slice(page.cursor()?);
    Some(URL_SAFE_NO_PAD.encode(bytes))
}

fn prefix(list: &str) -> Vec<u8> {
    list.bytes().chain([0]).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_cursor_continues_only_its_own_list() {
        let first = range(&Query::parse("max=1").unwrap(), "ab").unwrap();
        let mut page = SortedPage::new(&first);
        page.push(vec![7], 'x');
        assert_eq!(cursor(&page, "ab"), None);
        page.push(vec![8], 'y');
        let query = Query::parse(&format!("cursor={}", cursor(&page, "ab").unwrap())).unwrap();
        assert_eq!(range(&query, "ab").unwrap().after, [7]);
        assert!(range(&query, "a").is_err());
    }
}
