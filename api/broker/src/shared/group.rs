//! The rules by which the members of a shared subscription divide the partitions. This module does no I/O and reads no
//! clock.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::Timestamp;

/// A member that has not renewed for this long loses its partitions.
pub(super) const LEASE_DURATION: Duration = Duration::from_secs(6);

/// The stored state of a shared subscription.
#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub(super) struct Group {
    /// The members, keyed by session identity.
    members: BTreeMap<String, Membership>,
    /// One lease per partition, indexed by partition number.
    leases: Vec<Lease>,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
struct Membership {
    /// Distinguishes the connections of one identity. The newest has the highest epoch.
    epoch: u64,
    online_until: Timestamp,
    /// The time at which the member's session expires unless it reconnects.
    kept_until: Timestamp,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
struct Lease {
    /// The first event that is not acknowledged.
    cursor: u64,
    holder: Option<String>,
}

/// A connected member of a group.
#[derive(Debug, Clone)]
pub(super) struct Member {
    pub(super) name: String,
    pub(super) epoch: u64,
    pub(super) session_expiry: Duration,
}

/// A member's report about a partition that it holds.
#[derive(Debug, Clone, Copy)]
pub(super) struct Report {
    pub(super) partition: usize,
    pub(super) cursor: u64,
    /// The member has stopped reading, and releases the partition.
    pub(super) releases: bool,
}

/// A partition that a member holds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) struct Assignment {
    pub(super) partition: usize,
    pub(super) cursor: u64,
    /// The member holds more than its share, and must release this partition.
    pub(super) is_surplus: bool,
}

impl Group {
    /// Returns `true` if the sessions of all members have expired.
    pub(super) fn is_expired(&self, now: Timestamp) -> bool {
        self.expires_at() <= now
    }

    pub(super) fn expires_at(&self) -> Timestamp {
        let expiries = self.members.values().map(|member| member.kept_until);
        expiries.max().unwrap_or_default()
    }

    pub(super) fn has_holder(&self) -> bool {
        self.leases.iter().any(|lease| lease.holder.is_some())
    }

    pub(super) fn cursors(&self) -> Vec<u64> {
        self.leases.iter().map(|lease| lease.cursor).collect()
    }

    pub(super) fn has_no_cursors(&self) -> bool {
        self.leases.is_empty()
    }

    /// Adds a member. A group without members starts reading at `ends`, the partitions' end offsets.
    pub(super) fn join(&mut self, member: &Member, ends: &[u64], now: Timestamp) {
        if self.is_expired(now) {
            let lease = |end: &u64| Lease {
                cursor: *end,
                holder: None,
            };
            self.leases = ends.iter().map(lease).collect();
        }
        // Partitions that a restore has added are read from their beginning.
        while self.leases.len() < ends.len() {
            self.leases.push(Lease {
                cursor: 0,
                holder: None,
            });
        }
        self.mark_online(member, now);
    }

    /// Renews a member's leases, stores its cursors, and gives it free partitions up to its share.
    pub(super) fn renew(
        &mut self,
        member: &Member,
        reports: &[Report],
        now: Timestamp,
    ) -> Vec<Assignment> {
        if !self.mark_online(member, now) {
            return Vec::new();
        }
        self.apply_reports(member, reports);
        self.members.retain(|_, member| member.kept_until > now);
        let online = self
            .members
            .iter()
            .filter(|(_, member)| member.online_until > now);
        let online: Vec<&String> = online.map(|(name, _)| name).collect();
        for lease in &mut self.leases {
            lease.holder.take_if(|holder| !online.contains(&&*holder));
        }
        let rank = online
            .iter()
            .position(|name| **name == member.name)
            .unwrap_or_default();
        let partitions = self.leases.len();
        let members = online.len().max(1);
        let share = partitions / members + usize::from(rank < partitions % members);
        let held = self
            .leases
            .iter()
            .filter(|lease| lease.is_held_by(member))
            .count();
        let free = self
            .leases
            .iter_mut()
            .filter(|lease| lease.holder.is_none());
        for lease in free.take(share.saturating_sub(held)) {
            lease.holder = Some(member.name.clone());
        }
        let held = self
            .leases
            .iter()
            .enumerate()
            .filter(|(_, lease)| lease.is_held_by(member));
        let assign = |(index, (partition, lease)): (usize, (usize, &Lease))| Assignment {
            partition,
            cursor: lease.cursor,
            is_surplus: index >= share,
        };
        held.enumerate().map(assign).collect()
    }

    /// Stores a member's last cursors and frees its partitions. It stays a member for its `session_expiry`.
    pub(super) fn leave(&mut self, member: &Member, reports: &[Report], now: Timestamp) {
        let existing = self.members.get_mut(&member.name);
        let Some(existing) = existing.filter(|existing| existing.epoch <= member.epoch) else {
            return;
        };
        existing.online_until = now;
        existing.kept_until = now.saturating_add(member.session_expiry);
        self.members.retain(|_, member| member.kept_until > now);
        self.apply_reports(member, reports);
        for lease in &mut self.leases {
            lease.holder.take_if(|holder| *holder == member.name);
        }
    }

    /// Marks a member as online. Returns `false` if a newer connection has its name.
    fn mark_online(&mut self, member: &Member, now: Timestamp) -> bool {
        let existing = self.members.get(&member.name);
        if existing
            .is_some_and(|existing| existing.epoch > member.epoch && existing.online_until > now)
        {
            return false;
        }
        let online_until = now.saturating_add(LEASE_DURATION);
        let membership = Membership {
            epoch: member.epoch,
            online_until,
            kept_until: online_until.saturating_add(member.session_expiry),
        };
        self.members.insert(member.name.clone(), membership);
        true
    }

    fn apply_reports(&mut self, member: &Member, reports: &[Report]) {
        for report in reports {
            let lease = self.leases.get_mut(report.partition);
            if let Some(lease) = lease.filter(|lease| lease.is_held_by(member)) {
                lease.cursor = report.cursor;
                lease.holder.take_if(|_| report.releases);
            }
        }
    }
}

impl Lease {
    fn is_held_by(&self, member: &Member) -> bool {
        self.holder.as_ref() == Some(&member.name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn member(name: &str) -> Member {
        Member {
            name: name.to_owned(),
            epoch: 1,
            session_expiry: Duration::ZERO,
        }
    }

    fn report(partition: usize, cursor: u64, releases: bool) -> Report {
        Report {
            partition,
            cursor,
            releases,
        }
    }

    #[test]
    fn a_group_reads_added_partitions_from_their_beginning() {
        let at = Timestamp::from_secs;
        let sole_member = Member {
            name: "a".to_owned(),
            epoch: 1,
            session_expiry: Duration::from_secs(60),
        };
        let mut group = Group::default();
        group.join(&sole_member, &[10], at(0));
        group.join(&sole_member, &[50, 60], at(1));
        let held = group.renew(&sole_member, &[], at(1));
        assert_eq!(Vec::from_iter(held.iter().map(|held| held.cursor)), [10, 0]);
    }

    #[test]
    fn a_partition_moves_only_when_it_is_released_or_its_lease_has_expired() {
        let a = member("a");
        let b = member("b");
        let at = Timestamp::from_secs;
        let mut group = Group::default();
        group.join(&a, &[10, 20], at(1));
        assert_eq!(group.renew(&a, &[], at(1)).len(), 2);
        group.join(&b, &[99, 99], at(2));
        assert_eq!(group.renew(&b, &[], at(2)), []);
        assert!(group.renew(&a, &[report(0, 11, false)], at(2))[1].is_surplus);
        assert_eq!(group.renew(&a, &[report(1, 25, true)], at(3)).len(), 1);
        assert_eq!(group.renew(&b, &[], at(4))[0].cursor, 25);

        let cursors: Vec<_> = group
            .renew(&b, &[], at(9))
            .iter()
            .map(|held| held.cursor)
            .collect();
        assert_eq!(cursors, [11, 25]);
        // A late report from the former lease holder does not move the cursor.
        group.renew(&a, &[report(0, 50, false)], at(10));
        assert_eq!(group.leases[0].cursor, 11);
    }

    #[test]
    fn a_group_lives_as_long_as_a_members_session() {
        let kept = Member {
            session_expiry: Duration::from_secs(60),
            ..member("a")
        };
        let at = Timestamp::from_secs;
        let mut group = Group::default();
        group.join(&kept, &[10], at(1));
        group.leave(&kept, &[], at(2));
        assert!(!group.is_expired(at(61)));
        assert!(group.is_expired(at(62)));
    }
}
