//! SUBSCRIBE and UNSUBSCRIBE, and the subscriptions of a resumed session.

use std::sync::Arc;
use std::time::Duration;

use roost_edge::Refusal;
use roost_model::{ErrorCode, Identity};
use tokio::sync::mpsc;

use super::publish::check_length;
use super::replay::Replay;
use super::{Connection, SharedSubscription, SharedSubscriptions};
use crate::filter::{Filter, excerpt};
use crate::kept::SessionState;
use crate::shared::{Join, Membership};
use crate::subscription::{
    Cursors, RetainHandling, Subscription, SubscriptionOptions, parse_filter,
};
use crate::tail::Subscriber;
use crate::task;

/// Maximum number of shared subscriptions per connection. Each reads the log by itself.
const MAX_SHARED_SUBSCRIPTIONS: usize = 16;
/// Messages of shared subscriptions that wait for the connection.
const SHARED_QUEUE: usize = 32;

/// A filter that has passed its checks.
struct Granted {
    filter: Filter,
    /// `$share/NAME/FILTER`, for a shared subscription.
    shared_name: Option<Arc<str>>,
    options: SubscriptionOptions,
}

impl Connection {
    /// Adds or replaces subscriptions. Every message that is published after this returns reaches them. Returns the
    /// granted QoS of each, or its refusal: 401002 outside the rights, 403002 past a limit, 400003 for a shared
    /// subscription that the profile does not allow.
    ///
    /// # Errors
    /// The connection must end: 400004 for an invalid filter, 503001 without a leader.
    pub async fn subscribe(
        &mut self,
        requests: Vec<(String, SubscriptionOptions)>,
    ) -> Result<Vec<Result<u8, Refusal>>, Refusal> {
        let mut granted = Vec::new();
        let mut results = Vec::with_capacity(requests.len());
        for (text, options) in requests {
            match self.grant(&text, options, &granted) {
                Ok(grant) => {
                    results.push(Ok(grant.options.qos));
                    granted.push(grant);
                }
                Err(invalid) if invalid.code() == ErrorCode::ArgumentInvalid => {
                    return Err(invalid);
                }
                Err(refusal) => {
                    self.note_refused_request(&refusal);
                    results.push(Err(refusal));
                }
            }
        }
        if granted.is_empty() {
            return Ok(results);
        }
        let filters = granted.iter().filter(|grant| grant.shared_name.is_none());
        let filters: Vec<Filter> = filters.map(|grant| grant.filter.clone()).collect();
        self.update_filters(&filters);
        let ends = self.hub.tails.barrier().await?;
        for grant in granted {
            match grant.shared_name.clone() {
                Some(name) => self.join(name, grant, &ends).await?,
                None => self.add(grant, &ends),
            }
        }
        self.update_channels(&filters).await?;
        self.save(true).await?;
        Ok(results)
    }

    /// Removes subscriptions. Returns for each filter whether there was one.
    ///
    /// # Errors
    /// As [`Self::subscribe`].
    pub async fn unsubscribe(&mut self, filters: Vec<String>) -> Result<Vec<bool>, Refusal> {
        let mut existed = Vec::with_capacity(filters.len());
        for text in filters {
            let (share, filter) = parse_filter(&text)?;
            if share.is_some() {
                existed.push(self.leave(&text).await);
                continue;
            }
            let before = self.subscriptions.len();
            self.subscriptions
                .retain(|subscription| subscription.filter != filter);
            self.replays.retain(|replay| replay.filter != filter);
            existed.push(self.subscriptions.len() < before);
        }
        if existed.contains(&true) {
            self.update_filters(&[]);
            self.update_channels(&[]).await?;
            self.save(true).await?;
        }
        Ok(existed)
    }

    /// Restores the subscriptions of a kept session that the profile still allows.
    pub(super) async fn resume(&mut self, state: SessionState) -> Result<(), Refusal> {
        if state.subscriptions.is_empty() {
            return Ok(());
        }
        let mut granted = Vec::new();
        let mut beginnings = Vec::new();
        for kept in state.subscriptions {
            match self.grant(&kept.filter, kept.options, &granted) {
                Ok(grant) => {
                    granted.push(grant);
                    beginnings.push(kept.from);
                }
                Err(refusal) => self.note_refused_request(&refusal),
            }
        }
        let filters = granted.iter().filter(|grant| grant.shared_name.is_none());
        let filters: Vec<Filter> = filters.map(|grant| grant.filter.clone()).collect();
        let rewinds = self.can_share() && !state.cursors.is_empty() && !filters.is_empty();
        if rewinds {
            self.subscriber = Some(Subscriber::new(&self.hub.tails, true));
        } else {
            self.update_filters(&filters);
        }
        let ends = self.hub.tails.barrier().await?;
        // A restored partition can end before a restored cursor.
        let clamp = |cursors: &[u64]| -> Cursors {
            cursors
                .iter()
                .zip(ends.iter())
                .map(|(cursor, end)| *cursor.min(end))
                .collect()
        };
        if let Some(subscriber) = self.subscriber.as_ref().filter(|_| rewinds) {
            subscriber.resume(&clamp(&state.cursors), self.restricted(filters.iter()));
        }
        for (grant, from) in granted.into_iter().zip(beginnings) {
            match grant.shared_name.clone() {
                Some(name) => self.join(name, grant, &ends).await?,
                None => self.subscriptions.push(Subscription {
                    filter: grant.filter,
                    options: grant.options,
                    from: if rewinds {
                        clamp(&from)
                    } else {
                        Arc::clone(&ends)
                    },
                }),
            }
        }
        self.update_channels(&[]).await
    }

    /// Checks one filter. `pending` are the filters before it in the same request.
    fn grant(
        &self,
        text: &str,
        mut options: SubscriptionOptions,
        pending: &[Granted],
    ) -> Result<Granted, Refusal> {
        let (share, filter) = parse_filter(text)?;
        let settings = self.hub.settings();
        check_length(text, &settings)?;
        let refuse = |code, problem: &str| {
            Err(Refusal::new(
                code,
                format!("cannot subscribe to {:?}: {problem}", excerpt(text)),
            ))
        };
        if share.is_some() && !self.can_share() {
            let problem = "a shared subscription requires a profile with \"offline\": \"stream\"";
            return refuse(ErrorCode::InvalidOperation, problem);
        }
        if share.is_some() && !self.rights.covers(&filter) {
            let problem =
                "a shared filter must lie within one template of the profile's \"subscribe\"";
            return refuse(ErrorCode::IotHubUnauthorizedAccess, problem);
        }
        if self.rights.restrict(&filter).is_empty() {
            let problem = "no template in the profile's \"subscribe\" overlaps it";
            return refuse(ErrorCode::IotHubUnauthorizedAccess, problem);
        }
        let members = self
            .shared
            .as_ref()
            .map_or(&[][..], |shared| &shared.members[..]);
        let exists = |name: &str| {
            members.iter().any(|member| *member.name == *name)
                || self
                    .subscriptions
                    .iter()
                    .any(|subscription| subscription.filter.as_str() == name)
        };
        if !exists(text) {
            let added = pending.iter().filter(|grant| {
                !exists(
                    grant
                        .shared_name
                        .as_deref()
                        .unwrap_or(grant.filter.as_str()),
                )
            });
            let limit = settings.mqtt.max_subscriptions as usize;
            if self.subscriptions.len() + members.len() + added.clone().count() >= limit {
                let problem =
                    format!("a connection may have {limit} subscriptions (mqtt.max_subscriptions)");
                return refuse(ErrorCode::IotHubQuotaExceeded, &problem);
            }
            let shared = members.len() + added.filter(|grant| grant.shared_name.is_some()).count();
            if share.is_some() && shared >= MAX_SHARED_SUBSCRIPTIONS {
                let problem = format!(
                    "a connection may have {MAX_SHARED_SUBSCRIPTIONS} shared subscriptions"
                );
                return refuse(ErrorCode::IotHubQuotaExceeded, &problem);
            }
        }
        options.qos = options.qos.min(1);
        Ok(Granted {
            filter,
            shared_name: share.map(|_| text.into()),
            options,
        })
    }

    fn add(&mut self, grant: Granted, ends: &Cursors) {
        let Granted {
            filter, options, ..
        } = grant;
        let known = self
            .subscriptions
            .iter_mut()
            .find(|subscription| subscription.filter == filter);
        let replays = match options.retain_handling {
            RetainHandling::Always => true,
            RetainHandling::IfNew => known.is_none(),
            RetainHandling::Never => false,
        };
        match known {
            Some(known) => known.options = options,
            None => self.subscriptions.push(Subscription {
                filter: filter.clone(),
                options,
                from: Arc::clone(ends),
            }),
        }
        if replays {
            self.replays.retain(|replay| replay.filter != filter);
            self.replays
                .push_back(Replay::new(filter, options, Arc::clone(ends)));
        }
    }

    async fn join(
        &mut self,
        name: Arc<str>,
        grant: Granted,
        ends: &Cursors,
    ) -> Result<(), Refusal> {
        let session_expiry = self.session_expiry();
        let shared = self.shared.get_or_insert_with(|| {
            let (sender, messages) = mpsc::channel(SHARED_QUEUE);
            let members = Vec::new();
            Box::new(SharedSubscriptions {
                members,
                sender,
                messages,
            })
        });
        if let Some(known) = shared.members.iter_mut().find(|member| member.name == name) {
            known.options = grant.options;
            return Ok(());
        }
        let join = Join {
            name: Arc::clone(&name),
            filter: grant.filter,
            identity: self.session.identity().clone(),
            epoch: self.session.epoch().get(),
            session_expiry,
            messages: shared.sender.clone(),
        };
        let edge = self.hub.edge.clone();
        let ends = Arc::clone(ends);
        let joined = Box::pin(async move { Membership::join(edge, join, &ends).await });
        let membership = task::run(self.hub.edge.client(), joined).await?;
        let options = grant.options;
        shared.members.push(SharedSubscription {
            name,
            options,
            membership,
        });
        Ok(())
    }

    async fn leave(&mut self, name: &str) -> bool {
        let Some(shared) = &mut self.shared else {
            return false;
        };
        let Some(index) = shared
            .members
            .iter()
            .position(|member| *member.name == *name)
        else {
            return false;
        };
        shared
            .members
            .remove(index)
            .membership
            .leave(Duration::ZERO)
            .await;
        true
    }

    /// Enters the subscriptions, and the filters that are being `added`, into the trie.
    fn update_filters(&mut self, added: &[Filter]) {
        let filters = self
            .subscriptions
            .iter()
            .map(|subscription| &subscription.filter);
        let filters = self.restricted(filters.chain(added));
        if filters.is_empty() {
            self.subscriber = None;
            return;
        }
        let is_durable = self.is_kept_stream();
        let subscriber = self
            .subscriber
            .get_or_insert_with(|| Subscriber::new(&self.hub.tails, is_durable));
        subscriber.set_filters(filters);
    }

    fn restricted<'a>(&self, filters: impl Iterator<Item = &'a Filter>) -> Vec<Filter> {
        filters
            .flat_map(|filter| self.rights.restrict(filter))
            .collect()
    }

    /// Brings commands, methods and desired properties in line with the subscriptions.
    async fn update_channels(&mut self, new_filters: &[Filter]) -> Result<(), Refusal> {
        self.may_have_more = true;
        let mut targets = vec![self.identity().clone()];
        if self.profile.delivers_to_children() {
            self.attach_children().await?;
            let children = self
                .children
                .iter()
                .flat_map(|children| children.attached.keys());
            targets.extend(children.cloned().map(Identity::device));
        }
        self.map_outbound(targets, new_filters).await?;
        self.release_commands();
        Ok(())
    }
}
