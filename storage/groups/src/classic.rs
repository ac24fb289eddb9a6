//! The `classic` protocol, in which one member, the leader, computes the assignments.
//!
//! ```text
//!  Joining ── all members have joined ─► Syncing ── the leader has sent assignments ─► Stable
//!     ▲                                     │                                            │
//!     └──────── a member joins, leaves, times out or changes its subscription ◄──────────┘
//! ```

use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

use bincode::{Decode, Encode};

use crate::assignor::decode_assignment;
use crate::description::{Client, GroupState, MemberDescription};
use crate::error::GroupError;
use crate::request::{GroupResponse, Join, Joined};
use crate::timers::Timers;

/// How long the first rebalance waits for more members.
const INITIAL_DELAY: Duration = Duration::from_secs(3);
/// Members learn of a rebalance from their next heartbeat, so it waits this long even if they ask for less.
const MIN_REBALANCE_TIMEOUT: Duration = Duration::from_secs(6);

#[derive(Debug, Clone, Default, PartialEq, Eq, Encode, Decode)]
pub struct ClassicGroup {
    pub(crate) generation: i32,
    phase: Phase,
    pub(crate) protocol_type: String,
    pub(crate) assignor: String,
    /// Still the former id after a static leader has restarted, so that it does not compute assignments again.
    leader: String,
    members: BTreeMap<String, Member>,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Encode, Decode)]
enum Phase {
    Joining,
    Syncing,
    #[default]
    Stable,
}

#[derive(Debug, Clone, PartialEq, Eq, Encode, Decode)]
struct Member {
    client: Client,
    session_timeout: Duration,
    rebalance_timeout: Duration,
    assignors: Vec<(String, Vec<u8>)>,
    assignment: Vec<u8>,
}

impl ClassicGroup {
    pub(crate) fn join(
        &mut self,
        join: Join,
        max_members: u32,
        timers: &mut Timers,
    ) -> Result<GroupResponse, GroupError> {
        let former_id = self.admit(&join, max_members)?;
        let id = join.client.member_id.clone();
        let former = self.members.remove(&former_id);
        let needs_rebalance = match &former {
            None => true,
            // A static member has restarted. A leader that is computing assignments knows only its former id.
            Some(_) if former_id != id => {
                self.phase != Phase::Stable
                    || join
                        .assignors
                        .iter()
                        .all(|(name, _)| *name != self.assignor)
            }
            // The leader joins again to ask for a rebalance; others may only have missed the response.
            Some(former) => {
                former.assignors != join.assignors
                    || (self.phase == Phase::Stable && self.leader == id)
            }
        };
        let member = Member {
            client: join.client,
            session_timeout: join.session_timeout,
            rebalance_timeout: join.rebalance_timeout,
            assignors: join.assignors,
            assignment: former.map(|former| former.assignment).unwrap_or_default(),
        };
        self.protocol_type = join.protocol_type;
        self.members.insert(id.clone(), member);
        timers.remove(&former_id);
        timers.renew_session(&id);
        if needs_rebalance {
            self.enter(Phase::Joining, timers);
        }
        if self.phase == Phase::Joining {
            timers.joined.insert(id.clone());
            self.try_next_generation(timers);
        }
        Ok(self.join_response(&id))
    }

    pub(crate) fn sync(
        &mut self,
        client: &Client,
        generation: i32,
        mut assignments: BTreeMap<String, Vec<u8>>,
        timers: &mut Timers,
    ) -> Result<GroupResponse, GroupError> {
        self.heartbeat(client, generation, timers)?;
        if self.phase == Phase::Syncing {
            if self.leader != client.member_id {
                return Ok(GroupResponse::Pending);
            }
            for (id, member) in &mut self.members {
                member.assignment = assignments.remove(id).unwrap_or_default();
            }
            self.enter(Phase::Stable, timers);
        }
        Ok(GroupResponse::Synced(
            self.member(client)?.assignment.clone(),
        ))
    }

    pub(crate) fn heartbeat(
        &self,
        client: &Client,
        generation: i32,
        timers: &mut Timers,
    ) -> Result<(), GroupError> {
        self.renew_session(client, generation, timers)?;
        match self.phase {
            Phase::Joining => Err(GroupError::Rebalancing),
            Phase::Syncing | Phase::Stable => Ok(()),
        }
    }

    /// Checks that a member may commit. It may do so before it joins again, but not before it has its new assignment.
    pub(crate) fn check_commit(
        &self,
        client: &Client,
        generation: i32,
        timers: &mut Timers,
    ) -> Result<(), GroupError> {
        self.renew_session(client, generation, timers)?;
        match self.phase {
            Phase::Syncing => Err(GroupError::Rebalancing),
            Phase::Joining | Phase::Stable => Ok(()),
        }
    }

    pub(crate) fn leave(&mut self, client: &Client, timers: &mut Timers) -> Result<(), GroupError> {
        let member = match self.same_instance(client) {
            Some(member) if client.member_id.is_empty() => member,
            _ => self.member(client)?,
        };
        self.remove(&member.client.member_id.clone(), timers);
        self.try_next_generation(timers);
        Ok(())
    }

    /// Removes the members that are silent, or that delay a rebalance for too long.
    pub(crate) fn expire(&mut self, timers: &mut Timers) {
        let is_overdue = self.is_overdue(timers);
        let mut expired = Vec::new();
        for (id, member) in &self.members {
            let is_awaited = match self.phase {
                // A static member keeps its place until its session ends.
                Phase::Joining => !timers.joined.contains(id) && !member.is_static(),
                Phase::Syncing => *id == self.leader,
                Phase::Stable => false,
            };
            if timers.idle_time(id) >= member.session_timeout || (is_awaited && is_overdue) {
                expired.push(id.clone());
            }
        }
        for id in expired {
            self.remove(&id, timers);
        }
        self.try_next_generation(timers);
    }

    pub(crate) fn member_count(&self) -> usize {
        self.members.len()
    }

    pub(crate) fn state(&self) -> GroupState {
        match self.phase {
            Phase::Joining => GroupState::PreparingRebalance,
            Phase::Syncing => GroupState::CompletingRebalance,
            Phase::Stable => GroupState::Stable,
        }
    }

    pub(crate) fn describe_members(&self) -> Vec<MemberDescription> {
        let describe = |member: &Member| MemberDescription {
            client: member.client.clone(),
            epoch: self.generation,
            partitions: decode_assignment(&member.assignment).unwrap_or_default(),
            metadata: member.subscription(&self.assignor),
            assignment: member.assignment.clone(),
            ..MemberDescription::default()
        };
        self.members.values().map(describe).collect()
    }

    /// Checks that a client may join, and returns the id of the member that it replaces, which is usually its own.
    fn admit(&self, join: &Join, max_members: u32) -> Result<String, GroupError> {
        if !join.has_valid_timeout() {
            return Err(GroupError::InvalidSessionTimeout);
        }
        if !join.is_new {
            self.member(&join.client)?;
        }
        let former = self
            .same_instance(&join.client)
            .map_or(&join.client, |member| &member.client);
        let id = &former.member_id;
        if !self.members.contains_key(id) && self.members.len() >= max_members as usize {
            return Err(GroupError::TooManyMembers(max_members));
        }
        let has_other_type = !self.members.is_empty() && self.protocol_type != join.protocol_type;
        if has_other_type || self.common_assignor(id, &join.assignors).is_none() {
            return Err(GroupError::NoCommonAssignor);
        }
        Ok(id.clone())
    }

    /// Returns the first of the assignors of member `id` that all other members have too.
    fn common_assignor(&self, id: &str, assignors: &[(String, Vec<u8>)]) -> Option<String> {
        let mut names: Vec<_> = assignors.iter().map(|(name, _)| name).collect();
        for (_, other) in self.members.iter().filter(|(other, _)| *other != id) {
            let supported: BTreeSet<_> = other.assignors.iter().map(|(name, _)| name).collect();
            names.retain(|name| supported.contains(name));
        }
        names.into_iter().next().cloned()
    }

    /// Returns whether the current phase has lasted for the longest rebalance timeout of all members.
    fn is_overdue(&self, timers: &Timers) -> bool {
        let timeouts = self.members.values().map(|member| member.rebalance_timeout);
        timers.phase_time() >= timeouts.fold(MIN_REBALANCE_TIMEOUT, Duration::max)
    }

    /// Starts the next generation if all members have joined it, or if only overdue static ones have not.
    fn try_next_generation(&mut self, timers: &mut Timers) {
        let is_delayed = self.generation == 0 && timers.phase_time() < INITIAL_DELAY;
        if self.phase != Phase::Joining || is_delayed {
            return;
        }
        let is_overdue = self.is_overdue(timers);
        let is_awaited = |(id, member): (&String, &Member)| {
            !(timers.joined.contains(id) || is_overdue && member.is_static())
        };
        if self.members.iter().any(is_awaited) {
            return;
        }
        let id = timers.joined.get(&self.leader).or(timers.joined.first());
        let Some((id, leader)) = id.and_then(|id| self.members.get_key_value(id)) else {
            return;
        };
        self.assignor = self
            .common_assignor(id, &leader.assignors)
            .unwrap_or_default();
        self.leader = id.clone();
        self.generation += 1;
        self.enter(Phase::Syncing, timers);
    }

    fn join_response(&self, id: &str) -> GroupResponse {
        if self.phase == Phase::Joining {
            return GroupResponse::Pending;
        }
        let members = self.members.values().filter(|_| self.leader == id);
        GroupResponse::Joined(Joined {
            generation: self.generation,
            assignor: self.assignor.clone(),
            leader: self.leader.clone(),
            members: members
                .map(|member| (member.client.clone(), member.subscription(&self.assignor)))
                .collect(),
        })
    }

    fn enter(&mut self, phase: Phase, timers: &mut Timers) {
        if self.phase != phase {
            self.phase = phase;
            timers.start_phase();
        }
    }

    fn remove(&mut self, id: &str, timers: &mut Timers) {
        self.members.remove(id);
        timers.remove(id);
        self.enter(Phase::Joining, timers);
    }

    fn renew_session(
        &self,
        client: &Client,
        generation: i32,
        timers: &mut Timers,
    ) -> Result<(), GroupError> {
        self.member(client)?;
        if generation != self.generation {
            return Err(GroupError::IllegalGeneration);
        }
        timers.renew_session(&client.member_id);
        Ok(())
    }

    fn member(&self, client: &Client) -> Result<&Member, GroupError> {
        match self.same_instance(client) {
            Some(member) if member.client.member_id != client.member_id => {
                Err(GroupError::FencedInstance)
            }
            _ => self
                .members
                .get(&client.member_id)
                .ok_or(GroupError::UnknownMember),
        }
    }

    fn same_instance(&self, client: &Client) -> Option<&Member> {
        self.members
            .values()
            .find(|member| member.client.is_same_instance(client))
    }
}

impl Member {
    fn is_static(&self) -> bool {
        self.client.instance_id.is_some()
    }

    fn subscription(&self, assignor: &str) -> Vec<u8> {
        let found = self.assignors.iter().find(|(name, _)| name == assignor);
        found
            .map(|(_, subscription)| subscription.clone())
            .unwrap_or_default()
    }
}
