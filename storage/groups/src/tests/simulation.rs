//! Members join, leave and die while responses are lost and coordinators change.

use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

#[derive(Default)]
struct Member {
    id: String,
    /// 0 until the member has joined.
    epoch: i32,
    /// Set between a `classic` member's join and its assignment.
    joined: Option<Joined>,
    owned: Partitions,
    assigned: Partitions,
    /// The partitions that the coordinator is known to have received as owned.
    reported: Option<Partitions>,
}

impl Member {
    fn request(&self, protocol: GroupProtocol) -> GroupRequest {
        match (protocol, &self.joined) {
            (GroupProtocol::Consumer, _) => {
                let has_changed = self.reported.as_ref() != Some(&self.owned);
                consumer_heartbeat(
                    &self.id,
                    self.epoch,
                    has_changed.then(|| self.owned.clone()),
                )
            }
            (_, Some(joined)) => sync(&self.id, joined),
            _ if self.epoch == 0 => join(&self.id, true),
            _ => heartbeat(&self.id, self.epoch),
        }
    }

    fn receive(&mut self, response: Response) {
        match response {
            Ok(GroupResponse::Done | GroupResponse::Pending) => {}
            Ok(GroupResponse::Joined(joined)) => {
                (self.epoch, self.joined) = (joined.generation, Some(joined))
            }
            Ok(GroupResponse::Synced(share)) => {
                self.joined = None;
                self.assigned = partitions(share.into_iter().map(u16::from));
            }
            Ok(GroupResponse::Assigned(epoch, assigned)) => {
                self.reported = Some(self.owned.clone());
                self.owned.extend(&assigned);
                (self.epoch, self.assigned) = (epoch, assigned);
            }
            Err(
                GroupError::Rebalancing
                | GroupError::IllegalGeneration
                | GroupError::TooManyMembers(_),
            ) => {
                *self = Self {
                    id: self.id.clone(),
                    ..Self::default()
                };
            }
            other => panic!("the live member {} received {other:?}", self.id),
        }
    }

    fn step(
        &mut self,
        coordinator: &mut Coordinator,
        protocol: GroupProtocol,
        loss: f64,
        random: &mut StdRng,
    ) {
        if random.random_bool(0.5) {
            self.owned = self.assigned.clone();
        }
        if let Some(partition) = self.owned.last() {
            let response = coordinator.send(commit(&self.id, self.epoch, partition.get(), 1));
            assert_eq!(response, Ok(GroupResponse::Done), "an owner lost a commit");
        }
        // The member does not notice a response that is lost between nodes.
        if random.random_bool(loss) {
            let _ = coordinator.send(self.request(protocol));
        }
        let response = coordinator.send(self.request(protocol));
        if random.random_bool(loss) {
            self.reported = None;
        } else {
            self.receive(response);
        }
    }
}

fn simulate(protocol: GroupProtocol, seed: u64) {
    let mut random = StdRng::seed_from_u64(seed);
    let mut coordinator = Coordinator::new();
    let mut members: Vec<Member> = Vec::new();
    for second in 0..400 {
        let has_faults = second < 300;
        match random.random_range(0..40) {
            _ if !has_faults => {}
            0..3 if members.len() < 6 => members.push(Member {
                id: format!("m{second}"),
                ..Member::default()
            }),
            fault @ 3..6 if members.len() > 1 => {
                let Member { id, .. } = members.swap_remove(random.random_range(0..members.len()));
                let is_killed = fault == 3;
                let _ = coordinator.send(match protocol {
                    _ if is_killed => GroupRequest::ReadCommits,
                    GroupProtocol::Classic => GroupRequest::Leave(client(&id)),
                    GroupProtocol::Consumer => consumer_heartbeat(&id, -1, None),
                });
            }
            6 if second % 3 == 0 => coordinator.fail_over(),
            _ => {}
        }
        for index in 0..members.len() {
            members[index].step(
                &mut coordinator,
                protocol,
                if has_faults { 0.2 } else { 0.0 },
                &mut random,
            );
            let mut seen = Partitions::new();
            let mut owned = members.iter().flat_map(|member| &member.owned);
            assert!(
                owned.all(|partition| seen.insert(*partition)),
                "seed {seed}: a partition has two owners"
            );
        }
        coordinator.wait(1);
    }
    let shares: Vec<_> = members.iter().map(|member| member.owned.len()).collect();
    assert_eq!(
        shares.iter().sum::<usize>(),
        usize::from(PARTITIONS),
        "seed {seed}"
    );
    assert!(
        shares.iter().max().unwrap() - shares.iter().min().unwrap() <= 1,
        "seed {seed}"
    );
    assert_eq!(
        (coordinator.group.state(), coordinator.group.member_count()),
        (GroupState::Stable, members.len())
    );
}

#[test]
fn no_partition_has_two_owners_and_each_finally_has_one() {
    for seed in 0..20 {
        simulate(GroupProtocol::Classic, seed);
        simulate(GroupProtocol::Consumer, seed);
    }
}
