//! An index of the links on which `$cbs` and `$management` answer.

use std::cmp::Reverse;
use std::collections::BTreeSet;

use super::Service;
use crate::engine::{LinkId, SessionId};

/// Finds the link for a response in logarithmic time: a gateway may have one for each of its devices.
#[derive(Debug, Default)]
pub(crate) struct ReplyLinks(BTreeSet<(Pattern, Option<Reverse<LinkId>>)>);

/// A lookup key: the service, the session and the client's reply address. `None` matches any value.
type Pattern = (Service, Option<SessionId>, Option<Box<str>>);

impl ReplyLinks {
    pub(crate) fn insert(
        &mut self,
        service: Service,
        session: SessionId,
        address: Option<&str>,
        link: LinkId,
    ) {
        for pattern in patterns(service, session, address) {
            self.0.insert((pattern, Some(Reverse(link))));
        }
    }

    pub(crate) fn remove(
        &mut self,
        service: Service,
        session: SessionId,
        address: Option<&str>,
        link: LinkId,
    ) {
        for pattern in patterns(service, session, address) {
            self.0.remove(&(pattern, Some(Reverse(link))));
        }
    }

    /// Returns the best reply link: one that matches session and address, else the session, else the address, else any.
    pub(crate) fn find(
        &self,
        service: Service,
        session: SessionId,
        address: Option<&str>,
    ) -> Option<LinkId> {
        patterns(service, session, address).find_map(|pattern| {
            // This key sorts immediately before the pattern's links.
            let start = (pattern, None);
            let (found, link) = self.0.range(&start..).next()?;
            link.filter(|_| *found == start.0).map(|Reverse(link)| link)
        })
    }
}

/// Returns the patterns that match, the most specific first.
fn patterns(
    service: Service,
    session: SessionId,
    address: Option<&str>,
) -> impl Iterator<Item = Pattern> {
    let session = Some(session);
    [
        (session, address),
        (session, None),
        (None, address),
        (None, None),
    ]
    .into_iter()
    .map(move |(session, address)| (service, session, address.map(Box::from)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_response_uses_the_best_remaining_link() {
        let own = SessionId::for_test(0);
        let other = SessionId::for_test(1);
        let best_first = [
            (own, Some("a")),
            (own, Some("b")),
            (other, Some("a")),
            (other, None),
        ];
        let links = || (0..).map(LinkId::for_test).zip(best_first);
        let mut replies = ReplyLinks::default();
        replies.insert(Service::Management, own, Some("a"), LinkId::for_test(9));
        for (link, (session, address)) in links() {
            replies.insert(Service::Cbs, session, address, link);
        }
        for (link, (session, address)) in links() {
            assert_eq!(replies.find(Service::Cbs, own, Some("a")), Some(link));
            replies.remove(Service::Cbs, session, address, link);
        }
        assert_eq!(replies.find(Service::Cbs, own, Some("a")), None);
    }
}
