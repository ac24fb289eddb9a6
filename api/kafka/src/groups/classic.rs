//! The calls of the `classic` protocol.

use std::collections::BTreeMap;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::join_group_response::JoinGroupResponseMember;
use kafka_protocol::messages::leave_group_response::MemberResponse;
use kafka_protocol::messages::{
    HeartbeatRequest, HeartbeatResponse, JoinGroupRequest, JoinGroupResponse, LeaveGroupRequest,
    LeaveGroupResponse, SyncGroupRequest, SyncGroupResponse,
};
use roost_groups::{GroupRequest, GroupResponse, Join, Joined};
use roost_model::Action;
use uuid::Uuid;

use super::assignments::remove_duplicates;
use super::error::Failure;
use super::{GroupCall, duration};

impl GroupCall<'_> {
    /// Waits for the group's next generation.
    ///
    /// From version 4, a new member first receives its id, which the connection keeps in `issued_member_id`. If the
    /// connection then breaks, the client joins again with that id, and leaves no second member behind.
    pub(crate) async fn join_group(
        &self,
        request: JoinGroupRequest,
        issued_member_id: &mut Option<String>,
    ) -> JoinGroupResponse {
        let mut client = self.client(&request.member_id, &request.group_instance_id);
        let has_no_id = client.member_id.is_empty();
        let is_new = has_no_id
            || issued_member_id
                .take_if(|id| *id == client.member_id)
                .is_some();
        if has_no_id {
            client.member_id = format!("{}-{}", client.client_id, Uuid::new_v4());
        }
        let response = JoinGroupResponse::default().with_member_id(client.member_id.clone().into());
        let session_timeout = duration(request.session_timeout_ms).unwrap_or_default();
        let assignors = request
            .protocols
            .iter()
            .map(|protocol| (protocol.name.to_string(), protocol.metadata.to_vec()));
        let join = Join {
            client,
            is_new,
            session_timeout,
            rebalance_timeout: duration(request.rebalance_timeout_ms).unwrap_or(session_timeout),
            protocol_type: request.protocol_type.to_string(),
            assignors: assignors.collect(),
        };
        let is_valid = join.has_valid_timeout()
            && self
                .authorize(Action::ConsumeEvents, &request.group_id)
                .is_ok();
        if is_valid && has_no_id && self.version >= 4 && join.client.instance_id.is_none() {
            *issued_member_id = Some(join.client.member_id);
            return response.with_error_code(ResponseError::MemberIdRequired.code());
        }
        let failure = match self
            .wait_for_members(&request.group_id, GroupRequest::Join(join))
            .await
        {
            Ok(GroupResponse::Joined(joined)) => return with_generation(response, joined),
            Ok(_) => Failure::unexpected_response(),
            Err(failure) => failure,
        };
        response
            .with_error_code(self.report(&request.group_id, &failure))
            .with_member_id(request.member_id)
    }

    /// Waits for the member's assignment.
    pub(crate) async fn sync_group(&self, request: SyncGroupRequest) -> SyncGroupResponse {
        let assignments = request
            .assignments
            .iter()
            .map(|entry| (entry.member_id.to_string(), entry.assignment.to_vec()));
        let mut assignments = BTreeMap::from_iter(assignments);
        let topic = self.session.topic();
        let name = topic.name();
        let removed =
            remove_duplicates(&mut assignments, name.as_str(), |name| topic.has_name(name));
        let sync = GroupRequest::Sync {
            client: self.client(&request.member_id, &request.group_instance_id),
            generation: request.generation_id,
            assignments,
        };
        let response = SyncGroupResponse::default();
        let failure = match self.wait_for_members(&request.group_id, sync).await {
            Ok(GroupResponse::Synced(assignment)) => {
                if !removed.is_empty() {
                    let (group, name) = (request.group_id.as_str(), name.as_str());
                    let cause = format!(
                        "group '{group}' uses several names for the topic, so its duplicate partitions under {removed:?} \
                         were not assigned: subscribe to {name:?} alone"
                    );
                    self.session.warn("kafkaDuplicateAssignment", &cause);
                }
                return response.with_assignment(assignment.into());
            }
            Ok(_) => Failure::unexpected_response(),
            Err(failure) => failure,
        };
        response.with_error_code(self.report(&request.group_id, &failure))
    }

    pub(crate) async fn heartbeat(&self, request: HeartbeatRequest) -> HeartbeatResponse {
        let heartbeat = GroupRequest::Heartbeat {
            client: self.client(&request.member_id, &request.group_instance_id),
            generation: request.generation_id,
        };
        let result = self
            .coordinate(Action::ConsumeEvents, &request.group_id, heartbeat)
            .await;
        HeartbeatResponse::default().with_error_code(self.error_code(&request.group_id, result))
    }

    pub(crate) async fn leave_group(&self, request: LeaveGroupRequest) -> LeaveGroupResponse {
        let group = request.group_id.as_str();
        let leave =
            |client| self.coordinate(Action::ConsumeEvents, group, GroupRequest::Leave(client));
        let mut response = LeaveGroupResponse::default();
        if self.version < 3 {
            let result = leave(self.client(&request.member_id, &None)).await;
            return response.with_error_code(self.error_code(group, result));
        }
        for member in request.members {
            let result = leave(self.client(&member.member_id, &member.group_instance_id)).await;
            if let Err(failure) = &result
                && !matches!(
                    failure.error,
                    ResponseError::UnknownMemberId | ResponseError::FencedInstanceId
                )
            {
                return response.with_error_code(self.report(group, failure));
            }
            response.members.push(
                MemberResponse::default()
                    .with_member_id(member.member_id)
                    .with_group_instance_id(member.group_instance_id)
                    .with_error_code(self.error_code(group, result)),
            );
        }
        response
    }

    /// Repeats a request while it is pending. The coordinator delays each such response.
    async fn wait_for_members(
        &self,
        group: &str,
        mut request: GroupRequest,
    ) -> Result<GroupResponse, Failure> {
        loop {
            match self
                .coordinate(Action::ConsumeEvents, group, request.clone())
                .await?
            {
                GroupResponse::Pending => {}
                response => return Ok(response),
            }
            // Otherwise a static member would replace the one that has replaced it.
            if let GroupRequest::Join(join) = &mut request {
                join.is_new = false;
            }
        }
    }
}

fn with_generation(response: JoinGroupResponse, joined: Joined) -> JoinGroupResponse {
    let members = joined.members.into_iter().map(|(client, subscription)| {
        JoinGroupResponseMember::default()
            .with_member_id(client.member_id.into())
            .with_group_instance_id(client.instance_id.map(Into::into))
            .with_metadata(subscription.into())
    });
    response
        .with_generation_id(joined.generation)
        .with_protocol_name(Some(joined.assignor.into()))
        .with_leader(joined.leader.into())
        .with_members(members.collect())
}
