//! Translates the calls about consumer groups, and passes them to the group's coordinator on any node.

mod admin;
mod assignments;
mod classic;
mod consumer;
mod error;
mod offsets;
mod resume;

use std::time::Duration;

use kafka_protocol::ResponseError;
use kafka_protocol::messages::{BrokerId, FindCoordinatorRequest, FindCoordinatorResponse};
use kafka_protocol::protocol::StrBytes;
use roost_groups::{Client, GroupRequest, GroupResponse, Partitions};
use roost_model::Action;
use roost_model::kafka::GroupId;
use roost_service::prelude::*;

use crate::session::{MAX_CLIENT_ID_CHARS, Session};
use error::Failure;

const GROUP_KEY_TYPE: i8 = 0;

/// One request of an authenticated client.
pub(crate) struct GroupCall<'a> {
    pub(crate) session: &'a Session,
    pub(crate) version: i16,
    pub(crate) client_id: &'a str,
}

impl GroupCall<'_> {
    pub(crate) async fn find_coordinator(
        &self,
        request: FindCoordinatorRequest,
    ) -> FindCoordinatorResponse {
        let response = FindCoordinatorResponse::default();
        if request.key_type != GROUP_KEY_TYPE {
            let failure = Failure::new(
                ResponseError::TransactionalIdAuthorizationFailed,
                "the hub has no transactions",
            );
            return response
                .with_error_code(self.report(&request.key, &failure))
                .with_error_message(Some(failure.cause.into()))
                .with_node_id(BrokerId(-1))
                .with_port(-1);
        }
        let (host, port) = self.session.broker();
        response
            .with_error_message(None)
            .with_host(host)
            .with_port(port)
    }

    /// Checks the client's right and the group's id.
    fn authorize(&self, action: Action, group: &str) -> Result<GroupId, Failure> {
        if !self.session.allows(action) {
            let cause = format!("the policy does not allow {action}");
            return Err(Failure::new(ResponseError::GroupAuthorizationFailed, cause));
        }
        GroupId::parse(group).map_err(|error| Failure::new(ResponseError::InvalidGroupId, error))
    }

    async fn coordinate(
        &self,
        action: Action,
        group: &str,
        request: GroupRequest,
    ) -> Result<GroupResponse, Failure> {
        let id = self.authorize(action, group)?;
        Ok(self
            .session
            .hub()
            .coordinate_kafka_group(&id, request)
            .await??)
    }

    /// Records a failure, unless it is a normal step of the protocol, and returns its error code.
    fn report(&self, group: &str, failure: &Failure) -> i16 {
        if !failure.is_routine {
            let cause = format!("group '{group:.255}': {}", failure.cause);
            self.session.report(failure.error, &cause);
        }
        failure.error.code()
    }

    fn error_code<T>(&self, group: &str, result: Result<T, Failure>) -> i16 {
        result.map_or_else(|failure| self.report(group, &failure), |_| 0)
    }

    fn client(&self, member_id: &str, instance_id: &Option<StrBytes>) -> Client {
        Client {
            member_id: member_id.to_owned(),
            instance_id: instance_id.as_deref().map(str::to_owned),
            client_id: self.client_id.chars().take(MAX_CLIENT_ID_CHARS).collect(),
            host: self.session.peer().to_string(),
        }
    }
}

fn duration(millis: i32) -> Option<Duration> {
    millis.try_into().ok().map(Duration::from_millis)
}

/// Returns the indexes of the partitions, or `None` if there are none.
fn indexes(partitions: &Partitions) -> Option<Vec<i32>> {
    let indexes = partitions.iter().map(|partition| partition.get().into());
    (!partitions.is_empty()).then(|| indexes.collect())
}
