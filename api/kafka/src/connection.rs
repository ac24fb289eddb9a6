//! Serves a connection, one request at a time.

use std::time::Duration;

use kafka_protocol::ResponseError;
use tokio::net::TcpStream;
use tokio::time::{sleep, timeout};
use tokio_rustls::server::TlsStream;

use crate::error::ConnectionError;
use crate::fetch::Fetcher;
use crate::frame::{Frames, MAX_REQUEST_BYTES, check_size};
use crate::groups::GroupCall;
use crate::request::{self, Header, Request};
use crate::response::{self, Response, encode};
use crate::session::{Peer, Session};
use crate::{metadata, metrics, offsets, produce, sasl, topic_admin};

const AUTHENTICATION_TIMEOUT: Duration = Duration::from_secs(30);
/// The default of Kafka's `connections.max.idle.ms`.
const IDLE_TIMEOUT: Duration = Duration::from_secs(600);
/// How long a request continues after its client has closed the connection. A client may exit without waiting for the
/// response to its last commit or to LeaveGroup.
const CLOSE_GRACE: Duration = Duration::from_secs(1);

type Socket = Frames<TlsStream<TcpStream>>;

/// The state of an authenticated connection.
struct Connection<'a> {
    session: &'a Session,
    fetcher: Fetcher,
    issued_member_id: Option<String>,
}

/// Serves a client, and returns why the connection must close.
pub(crate) async fn serve(socket: &mut Socket, peer: &mut Peer) -> ConnectionError {
    let session = match timeout(AUTHENTICATION_TIMEOUT, sasl::authenticate(socket, peer)).await {
        Ok(Ok(session)) => session,
        Ok(Err(error)) => return error,
        Err(_) => return ConnectionError::AuthenticationTimeout,
    };
    let mut connection = Connection {
        session: &session,
        fetcher: Fetcher::default(),
        issued_member_id: None,
    };
    tokio::select! {
        biased;
        error = session.invalidated() => error,
        error = connection.serve_requests(socket) => error,
    }
}

impl Connection<'_> {
    async fn serve_requests(&mut self, socket: &mut Socket) -> ConnectionError {
        loop {
            if let Err(error) = self.serve_request(socket).await {
                return error;
            }
        }
    }

    async fn serve_request(&mut self, socket: &mut Socket) -> Result<(), ConnectionError> {
        let frame = timeout(IDLE_TIMEOUT, socket.read(MAX_REQUEST_BYTES)).await;
        let frame = frame.map_err(|_| ConnectionError::Idle)??;
        check_size(&frame)?;
        let (header, request) = request::decode(frame)?;
        metrics::requested(header.api);
        let response = tokio::select! {
            biased;
            response = Box::pin(self.respond(&header, request)) => response?,
            error = abandoned(socket) => return Err(error),
        };
        self.session.revalidate()?;
        socket.write(response).await
    }

    async fn respond(
        &mut self,
        header: &Header,
        request: Request,
    ) -> Result<Response, ConnectionError> {
        let (session, version) = (self.session, header.version);
        let groups = GroupCall {
            session,
            version,
            client_id: header.client_id.as_str(),
        };
        match request {
            Request::ApiVersions => response::api_versions(header),
            Request::Metadata(body) => encode(header, &metadata::respond(session, version, body)),
            Request::Produce(body) => encode(header, &produce::refuse(session, body)?),
            Request::InitProducerId(body) => {
                encode(header, &produce::init_producer_id(session, &body))
            }
            Request::DescribeConfigs(body) => {
                encode(header, &topic_admin::describe_configs(session, body))
            }
            Request::CreateTopics(body) => {
                encode(header, &topic_admin::refuse_creation(session, body))
            }
            Request::Fetch(body) => self.fetcher.respond(session, header, body).await,
            Request::ListOffsets(body) => encode(header, &offsets::respond(session, body).await),
            Request::FindCoordinator(body) => encode(header, &groups.find_coordinator(body).await),
            Request::JoinGroup(body) => encode(
                header,
                &groups.join_group(body, &mut self.issued_member_id).await,
            ),
            Request::SyncGroup(body) => encode(header, &groups.sync_group(body).await),
            Request::Heartbeat(body) => encode(header, &groups.heartbeat(body).await),
            Request::LeaveGroup(body) => encode(header, &groups.leave_group(body).await),
            Request::OffsetCommit(body) => encode(header, &groups.offset_commit(body).await),
            Request::OffsetFetch(body) => encode(header, &groups.offset_fetch(body).await),
            Request::ListGroups(body) => encode(header, &groups.list_groups(body).await),
            Request::DescribeGroups(body) => encode(header, &groups.describe_groups(body).await),
            Request::DeleteGroups(body) => encode(header, &groups.delete_groups(body).await),
            Request::ConsumerGroupHeartbeat(body) => {
                encode(header, &groups.consumer_group_heartbeat(body).await)
            }
            Request::ConsumerGroupDescribe(body) => {
                encode(header, &groups.consumer_group_describe(body).await)
            }
            Request::SaslHandshake(_) | Request::SaslAuthenticate(_) => {
                let cause = "the client is already authenticated".to_owned();
                Err(ConnectionError::Refused(
                    ResponseError::IllegalSaslState,
                    cause,
                ))
            }
        }
    }
}

async fn abandoned(socket: &mut Socket) -> ConnectionError {
    let error = socket.closed().await;
    sleep(CLOSE_GRACE).await;
    error.into()
}
