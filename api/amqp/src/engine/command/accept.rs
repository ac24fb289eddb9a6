//! Accepting and refusing links.

use super::Gone;
use crate::codec::performative::{AmqpError, condition};
use crate::codec::terminus::{Source, Target, TargetArchetype};
use crate::codec::{Map, Symbols};
use crate::engine::event::Attaching;
use crate::engine::link::{LinkEnd, LinkState};
use crate::engine::{Engine, LinkId};

/// The server's parameters for an accepted link.
#[derive(Debug, Clone, PartialEq, Default)]
pub struct Accept {
    /// The source. `None` is sent as an empty source, because null would refuse the link.
    pub source: Option<Source>,
    /// The target. `None` is sent as an empty target.
    pub target: Option<Target>,
    /// Largest message in bytes; `None` for the engine's default.
    pub max_message_size: Option<u64>,
    /// Whether to ignore the outcomes of outgoing deliveries, as for a shared log: no delivery is tracked and no
    /// disposition is reported. The Python SDK of Event Hubs asks for unsettled deliveries and never settles one.
    pub ignore_outcomes: bool,
    /// Extensions that the client may use.
    pub offered_capabilities: Symbols,
    /// Link properties.
    pub properties: Option<Map>,
}

impl Accept {
    /// Echoes the client's source and target, as most clients require.
    pub fn as_asked(attaching: &mut Attaching) -> Accept {
        Accept {
            source: attaching.source.take(),
            target: attaching.target.take(),
            ..Accept::default()
        }
    }
}

impl Engine {
    /// Accepts a link requested by [`Event::Attaching`](super::super::Event::Attaching). A client that sends
    /// still needs [credit](Engine::grant).
    ///
    /// # Errors
    ///
    /// The client has detached the link, or the attach does not fit in a frame.
    pub fn accept(&mut self, link: LinkId, accept: Accept) -> Result<(), Gone> {
        let default_size = self.config.max_message_size;
        let session = self.sessions.get_mut(&link.channel).ok_or(Gone)?;
        let entry = session.link(link).ok_or(Gone)?;
        let LinkState::Pending(pending) = &entry.state else {
            return Err(Gone);
        };
        let max_message_size = accept.max_message_size.unwrap_or(default_size);
        let mut attach = entry.attach(pending);
        attach.source = Some(accept.source.unwrap_or_default());
        attach.target = Some(TargetArchetype::Target(accept.target.unwrap_or_default()));
        attach.max_message_size = Some(max_message_size);
        attach.offered_capabilities = accept.offered_capabilities;
        attach.properties = accept.properties;
        if !self.output.frame(link.channel, &attach) {
            let description = "the attach does not fit into a frame";
            let error = AmqpError::new(condition::FRAME_SIZE_TOO_SMALL, description);
            self.fail_link(link.channel, link.handle, error);
            return Err(Gone);
        }
        entry.state = LinkState::Attached;
        let drain_requested = match &mut entry.end {
            LinkEnd::Receiving(receiving) => {
                receiving.max_message_size = max_message_size;
                false
            }
            LinkEnd::Sending(sending) => {
                sending.ignores_outcomes = accept.ignore_outcomes;
                sending.is_drain_requested()
            }
        };
        // Clients give credit without waiting for our attach.
        session.write_link(link.handle, &mut self.output, &mut self.events);
        if drain_requested {
            self.events.push_back(crate::engine::Event::Drain { link });
        }
        Ok(())
    }

    /// Refuses a link requested by [`Event::Attaching`](super::super::Event::Attaching): attaches it without
    /// source and target and detaches it [2.6.3].
    ///
    /// # Errors
    ///
    /// The client has detached the link.
    pub fn refuse(&mut self, link: LinkId, error: AmqpError) -> Result<(), Gone> {
        self.detach(link, Some(error))
    }

    /// Like [`Engine::refuse`], but the detach waits for the client's `flow` or `detach`, or for [`Engine::detach`].
    pub(crate) fn begin_refusal(&mut self, link: LinkId, error: AmqpError) -> Result<(), Gone> {
        let session = self.sessions.get_mut(&link.channel).ok_or(Gone)?;
        let entry = session.link(link).ok_or(Gone)?;
        entry.refuse_if_pending(&mut self.output);
        entry.state = LinkState::Refused(Box::new(error));
        Ok(())
    }
}
