//! The two sites never both acknowledge: once a site has acknowledged a write in an epoch, the other site acknowledges
//! no later write in an earlier epoch.

use std::collections::BTreeMap;

use crate::history::Record;
use crate::site::Site;

const PROMISE: &str = "the two sites never both acknowledge";

/// An epoch in which a site is the primary, or is about to be.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Claim {
    pub(crate) site: Site,
    pub(crate) epoch: u64,
    /// The simulated time at which the first of the site's nodes had that role.
    pub(crate) since: u64,
}

/// A write belongs to the last epoch that its site had claimed when it was acknowledged.
pub(crate) fn check(records: &[Record], claims: &[Claim]) -> Vec<String> {
    let mut violations = Vec::new();
    let mut writes: BTreeMap<(u64, Site), Vec<&Record>> = BTreeMap::new();
    for write in records.iter().filter(|one| one.is_acknowledged_write()) {
        let Some(site) = write.site else { continue };
        let earlier = claims
            .iter()
            .filter(|claim| claim.site == site && claim.since <= write.answered_at);
        match earlier.map(|claim| claim.epoch).max() {
            Some(epoch) => writes.entry((epoch, site)).or_default().push(write),
            None => violations.push(format!(
                "{PROMISE}: {site} acknowledged \"{}\" before its first promotion",
                write.action
            )),
        }
    }
    for ((epoch, site), own) in &writes {
        let Some(first) = own.iter().min_by_key(|write| write.returned) else {
            continue;
        };
        let rivals = writes.iter();
        let rivals = rivals.filter(|((earlier, other), _)| other != site && earlier <= epoch);
        for ((earlier, other), theirs) in rivals {
            let late = theirs.iter().filter(|write| first.precedes(write));
            violations.extend(late.map(|write| {
                format!(
                    "{PROMISE}: {other} acknowledged \"{}\" in epoch {earlier}; it began at {}, after {site} had \
                     acknowledged \"{}\" in epoch {epoch}",
                    write.action, write.asked_at, first.action
                )
            }));
        }
    }
    violations
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::history::{Action, Outcome, Value};
    use crate::invariant::testing::Fixture;

    /// Site A is the primary from the start, site B from 10 on, and site A again from 20 on.
    fn violations(fixture: &Fixture) -> usize {
        let claims = [(Site::A, 0), (Site::B, 1), (Site::A, 2)].map(|(site, epoch)| Claim {
            site,
            epoch,
            since: 10 * epoch,
        });
        check(&fixture.records(), &claims).len()
    }

    #[test]
    fn the_old_primary_may_acknowledge_only_writes_that_began_before_the_new_one_did() {
        let fixture = Fixture::new();
        let [a, b] = Site::ALL.map(|site| fixture.at(site));
        fixture.advance_time(10);
        let group = "g".to_owned();
        let in_flight = a.begin_action(Action::CreateGroup { group });
        b.send("d", 1);
        in_flight.end(Outcome::Done(Value::Nothing));
        assert_eq!(violations(&fixture), 0);
        a.send("d", 2);
        assert_eq!(violations(&fixture), 1);
    }

    #[test]
    fn a_site_may_acknowledge_again_in_a_later_epoch() {
        let fixture = Fixture::new();
        for (site, number) in [(Site::A, 1), (Site::B, 2), (Site::A, 3)] {
            fixture.at(site).send("d", number);
            fixture.advance_time(10);
        }
        assert_eq!(violations(&fixture), 0);
    }

    #[test]
    fn a_standby_acknowledges_nothing() {
        let fixture = Fixture::new();
        fixture.at(Site::B).send("d", 1);
        assert_eq!(violations(&fixture), 1);
    }
}
