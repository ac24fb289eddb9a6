//! The links of disabled devices. They are refused, except in a group that is opening: there they attach without
//! credit or a session, and are detached a little later.
//!
//! An error that reaches a multiplexed Java client while it opens fails all its devices for good. So the detach waits
//! until the connection's other devices have attached. Source: azure-iot-sdk-java, `AmqpsIotHubConnection.java` (`open`,
//! `onSessionClosedUnexpectedly`).

use std::collections::HashMap;
use std::time::{Duration, Instant};

use super::{Connection, Done};
use crate::codec::performative::AmqpError;
use crate::engine::{Accept, Attaching, LinkId};

/// The sessions of a client with one device: its own, and that of `$cbs`.
const SINGLE_DEVICE_SESSIONS: u32 = 2;
/// The time without tokens and attaches after which a client is assumed to have finished opening.
const QUIET_PERIOD: Duration = Duration::from_secs(3);
/// After this time, the links are detached as soon as nothing waits. Devices may never stop arriving at a gateway.
const MAX_QUIET_WAIT: Duration = Duration::from_secs(60);
const CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// The links that are about to be detached.
#[derive(Debug)]
pub(super) struct DisabledLinks {
    errors: HashMap<LinkId, AmqpError>,
    first_attached_at: Instant,
    /// When a device of the connection was last seen opening.
    last_activity: Instant,
}

impl Connection {
    /// Ends a disabled device's link with `error`. A group is recognized by the sessions that precede its first attach.
    pub(super) fn refuse_disabled(&mut self, mut attaching: Attaching, error: AmqpError) {
        let link = attaching.link;
        if self.engine.initial_sessions_with(attaching.session) <= SINGLE_DEVICE_SESSIONS {
            let _ = self.engine.refuse(link, error);
            return;
        }
        let accept = Accept::as_asked(&mut attaching);
        if self.engine.accept(link, accept).is_err() {
            return;
        }
        if self.disabled_links.is_none() {
            self.schedule_disabled_check();
        }
        let now = Instant::now();
        let disabled = self.disabled_links.get_or_insert_with(|| {
            Box::new(DisabledLinks {
                errors: HashMap::new(),
                first_attached_at: now,
                last_activity: now,
            })
        });
        disabled.errors.insert(link, error);
        disabled.last_activity = now;
    }

    /// Records that a device has put its first token or attached a link.
    pub(super) fn note_opening(&mut self) {
        if let Some(disabled) = &mut self.disabled_links {
            disabled.last_activity = Instant::now();
        }
    }

    /// Forgets a link that the client has detached.
    pub(super) fn forget_disabled_link(&mut self, link: LinkId) {
        if let Some(disabled) = &mut self.disabled_links {
            disabled.errors.remove(&link);
        }
    }

    /// Detaches the links if the client has finished opening, and checks again later otherwise.
    pub(super) fn check_disabled_links(&mut self) {
        let has_session = |identity| {
            let device = self.devices.get(identity);
            device.is_some_and(|device| device.session.is_some())
        };
        let is_opening = !self.token_waits.pending().all(has_session)
            || self
                .devices
                .values()
                .any(|device| !device.waiting.is_empty());
        let is_due = |disabled: &mut Box<DisabledLinks>| {
            // Such a client repeats refused tokens for as long as a limit lasts.
            if self.client.opens_devices_separately() {
                return disabled.first_attached_at.elapsed() >= QUIET_PERIOD;
            }
            !is_opening
                && (disabled.last_activity.elapsed() >= QUIET_PERIOD
                    || disabled.first_attached_at.elapsed() >= MAX_QUIET_WAIT)
        };
        let Some(disabled) = self.disabled_links.take_if(is_due) else {
            return self.schedule_disabled_check();
        };
        for (link, error) in disabled.errors {
            let _ = self.engine.detach(link, Some(error));
        }
    }

    fn schedule_disabled_check(&self) {
        self.start_work(async {
            tokio::time::sleep(CHECK_INTERVAL).await;
            Done::CheckDisabledLinks
        });
    }
}
