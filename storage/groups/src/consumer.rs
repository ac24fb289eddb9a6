//! The `consumer` protocol (KIP-848), in which the coordinator computes the assignments.
//!
//! Each change of members raises the group's epoch, and gives every member a target. A member moves towards it with
//! its own heartbeats: it releases the partitions that it loses, then gets the new epoch, and then each new partition
//! as soon as the former owner has released it.

use std::collections::BTreeMap;
use std::time::Duration;

use bincode::{Decode, Encode};
use roost_model::PartitionId;

use crate::assignor::balance;
use crate::description::{Client, GroupState, MemberDescription, Partitions};
use crate::error::GroupError;
use crate::request::{ConsumerHeartbeat, GroupResponse};
use crate::timers::Timers;

const SESSION_TIMEOUT: Duration = Duration::from_secs(45);
const JOIN_EPOCH: i32 = 0;
const STATIC_LEAVE_EPOCH: i32 = -2;

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
pub struct ConsumerGroup {
    pub(crate) epoch: i32,
    partition_count: u16,
    members: BTreeMap<String, Member>,
}

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
struct Member {
    client: Client,
    epoch: i32,
    /// The epoch in the member's last heartbeat. It stays valid, because the response may have been lost.
    reported_epoch: i32,
    rebalance_timeout: Duration,
    subscribes_by_name: bool,
    subscribes_by_pattern: bool,
    target: Partitions,
    assigned: Partitions,
    /// The partitions that the member must release, and has not yet reported as released.
    revoked: Partitions,
}

impl ConsumerGroup {
    pub(crate) fn new(partition_count: u16) -> Self {
        Self {
            epoch: 0,
            partition_count,
            members: BTreeMap::new(),
        }
    }

    pub(crate) fn heartbeat(
        &mut self,
        heartbeat: &ConsumerHeartbeat,
        max_members: u32,
        timers: &mut Timers,
    ) -> Result<GroupResponse, GroupError> {
        let id = &heartbeat.client.member_id;
        if heartbeat.epoch < 0 {
            self.leave(heartbeat, timers)?;
            return Ok(GroupResponse::Done);
        }
        let is_new =
            heartbeat.epoch == JOIN_EPOCH && self.join(&heartbeat.client, max_members, timers)?;
        let member = self.member(&heartbeat.client)?;
        if !member.has_epoch(heartbeat.epoch, heartbeat.owned.iter().flatten()) {
            return Err(GroupError::FencedEpoch);
        }
        timers.renew_session(id);
        let was_subscribed = member.is_subscribed();
        member.update(heartbeat);
        if is_new || member.is_subscribed() != was_subscribed {
            self.rebalance();
        }
        self.reconcile(heartbeat, timers)
    }

    pub(crate) fn check_commit<'a>(
        &mut self,
        client: &Client,
        epoch: i32,
        partitions: impl Iterator<Item = &'a PartitionId>,
    ) -> Result<(), GroupError> {
        if self.member(client)?.has_epoch(epoch, partitions) && epoch > JOIN_EPOCH {
            Ok(())
        } else {
            Err(GroupError::StaleEpoch)
        }
    }

    /// Removes the members that are silent, or that keep revoked partitions for too long.
    pub(crate) fn expire(&mut self, timers: &mut Timers) {
        let count = self.members.len();
        self.members.retain(|id, member| {
            let is_overdue = !member.revoked.is_empty()
                && timers.revocation_time(id) >= member.rebalance_timeout;
            let has_expired = is_overdue || timers.idle_time(id) >= SESSION_TIMEOUT;
            if has_expired {
                timers.remove(id);
            }
            !has_expired
        });
        if self.members.len() < count {
            self.rebalance();
        }
    }

    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    pub(crate) fn state(&self) -> GroupState {
        let is_reconciled =
            |member: &Member| member.epoch == self.epoch && member.assigned == member.target;
        if self.members.values().all(is_reconciled) {
            GroupState::Stable
        } else {
            GroupState::Reconciling
        }
    }

    pub(crate) fn describe_members(&self) -> Vec<MemberDescription> {
        let describe = |member: &Member| MemberDescription {
            client: member.client.clone(),
            epoch: member.epoch,
            partitions: &member.assigned | &member.revoked,
            target: member.target.clone(),
            ..MemberDescription::default()
        };
        self.members.values().map(describe).collect()
    }

    /// Makes the client a member that owns nothing. Returns `false` if it has taken over an existing place.
    fn join(
        &mut self,
        client: &Client,
        max_members: u32,
        timers: &mut Timers,
    ) -> Result<bool, GroupError> {
        let former_id = match self.other_instance(client) {
            Some(other)
                if other.epoch != STATIC_LEAVE_EPOCH
                    || self.members.contains_key(&client.member_id) =>
            {
                return Err(GroupError::InstanceInUse);
            }
            Some(other) => other.client.member_id.clone(),
            None => client.member_id.clone(),
        };
        let former = self.members.remove(&former_id);
        let is_new = former.is_none();
        if is_new && self.members.len() >= max_members as usize {
            return Err(GroupError::TooManyMembers(max_members));
        }
        timers.remove(&former_id);
        let mut member = former.unwrap_or_default();
        member.client = client.clone();
        member.release_all(JOIN_EPOCH);
        self.members.insert(client.member_id.clone(), member);
        Ok(is_new)
    }

    fn leave(
        &mut self,
        heartbeat: &ConsumerHeartbeat,
        timers: &mut Timers,
    ) -> Result<(), GroupError> {
        let member = self.member(&heartbeat.client)?;
        if heartbeat.epoch == STATIC_LEAVE_EPOCH && member.client.instance_id.is_some() {
            member.release_all(STATIC_LEAVE_EPOCH);
        } else {
            self.members.remove(&heartbeat.client.member_id);
            timers.remove(&heartbeat.client.member_id);
            self.rebalance();
        }
        Ok(())
    }

    fn rebalance(&mut self) {
        self.epoch += 1;
        let mut targets = Vec::new();
        for member in self.members.values_mut() {
            if member.is_subscribed() {
                targets.push(&mut member.target);
            } else {
                member.target.clear();
            }
        }
        balance(targets, self.partition_count);
    }

    /// Moves a member as far towards its target as is safe.
    fn reconcile(
        &mut self,
        heartbeat: &ConsumerHeartbeat,
        timers: &mut Timers,
    ) -> Result<GroupResponse, GroupError> {
        let (id, epoch) = (&heartbeat.client.member_id, self.epoch);
        let others = self.members.iter().filter(|(other, _)| *other != id);
        let taken: Partitions = others
            .flat_map(|(_, other)| other.assigned.iter().chain(&other.revoked))
            .copied()
            .collect();
        let is_released = |partitions: &Partitions| {
            partitions.is_empty()
                || heartbeat
                    .owned
                    .as_ref()
                    .is_some_and(|owned| owned.is_disjoint(partitions))
        };
        let member = self.member(&heartbeat.client)?;
        if is_released(&member.revoked) {
            let surplus = &member.assigned - &member.target;
            if is_released(&surplus) {
                member.epoch = epoch;
                member.assigned = &member.target - &taken;
                member.revoked.clear();
            } else {
                member.assigned = &member.assigned - &surplus;
                member.revoked = surplus;
                timers.start_revocation(id);
            }
        }
        Ok(GroupResponse::Assigned(
            member.epoch,
            member.assigned.clone(),
        ))
    }

    fn member(&mut self, client: &Client) -> Result<&mut Member, GroupError> {
        if self.other_instance(client).is_some() {
            return Err(GroupError::FencedInstance);
        }
        self.members
            .get_mut(&client.member_id)
            .ok_or(GroupError::UnknownMember)
    }

    /// Returns the member that has the client's instance id, but another member id.
    fn other_instance(&self, client: &Client) -> Option<&Member> {
        self.members.values().find(|member| {
            member.client.is_same_instance(client) && member.client.member_id != client.member_id
        })
    }
}

impl Member {
    fn is_subscribed(&self) -> bool {
        self.subscribes_by_name || self.subscribes_by_pattern
    }

    /// Returns whether `epoch` is the current one, or else the previous one and the member still owns `partitions`.
    fn has_epoch<'a>(
        &self,
        epoch: i32,
        mut partitions: impl Iterator<Item = &'a PartitionId>,
    ) -> bool {
        let is_owned =
            |partition| self.assigned.contains(partition) || self.revoked.contains(partition);
        epoch == self.epoch || (epoch == self.reported_epoch && partitions.all(is_owned))
    }

    fn update(&mut self, heartbeat: &ConsumerHeartbeat) {
        let is_continued = heartbeat.epoch != JOIN_EPOCH;
        self.reported_epoch = heartbeat.epoch;
        self.rebalance_timeout = heartbeat
            .rebalance_timeout
            .unwrap_or(self.rebalance_timeout);
        self.subscribes_by_name = heartbeat
            .subscribes_by_name
            .unwrap_or(is_continued && self.subscribes_by_name);
        self.subscribes_by_pattern = heartbeat
            .subscribes_by_pattern
            .unwrap_or(is_continued && self.subscribes_by_pattern);
    }

    fn release_all(&mut self, epoch: i32) {
        (self.epoch, self.reported_epoch) = (epoch, epoch);
        self.assigned.clear();
        self.revoked.clear();
    }
}
