//! SUBSCRIBE and UNSUBSCRIBE, and the subscriptions of a resumed session.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;

use roost_edge::Refusal;
use roost_model::{ErrorCode, Identity};
use tokio::sync::mpsc;

use super::publish::check_length;
use super::replay::{self, Replay};
use super::{Connection, SharedSubscription, SharedSubscriptions};
use crate::filter::{Filter, excerpt};
use crate::kept::KeptSubscription;
use crate::shared::{Join, Membership};
use crate::subscription::{
    Cursors, RetainHandling, Subscription, SubscriptionOptions, charged_bytes, clamp, parse_filter,
    stored_size,
};
use crate::tail::Subscriber;
use crate::task::{self, yield_periodically};

/// Maximum number of shared subscriptions per connection. Each reads the log by itself.
const MAX_SHARED_SUBSCRIPTIONS: usize = 16;
/// Maximum number of shared-subscription messages queued per connection.
const SHARED_QUEUE_CAPACITY: usize = 32;
/// Maximum size of a stored session's subscriptions. The whole session must fit into a log entry of 10 MiB.
const MAX_STORED_BYTES: usize = 8 << 20;

/// A filter that has passed its checks.
struct GrantedFilter {
    filter: Filter,
    /// The parts of the filter that the client may receive.
    restricted: Vec<Filter>,
    /// `$share/NAME/FILTER`, for a shared subscription.
    shared_name: Option<Arc<str>>,
    options: SubscriptionOptions,
}

/// The distinct filters of one request that have passed their checks.
#[derive(Default)]
struct GrantedFilters {
    list: Vec<GrantedFilter>,
    /// Indexes into `list`, keyed by the filter as the client sent it.
    indexes: BTreeMap<String, usize>,
    /// The number of new subscriptions, how many of them are shared, and the bytes counted for them.
    added: usize,
    added_shared: usize,
    added_bytes: usize,
}

impl GrantedFilters {
    fn unshared_filters(&self) -> Vec<Filter> {
        let unshared = self.list.iter().filter(|grant| grant.shared_name.is_none());
        unshared.map(|grant| grant.filter.clone()).collect()
    }
}

impl Connection {
    /// Adds or replaces subscriptions. Every message that is published after this returns reaches them. Returns the
    /// granted QoS of each, or its refusal: 401002 for a filter that the profile does not allow, 403002 past a limit,
    /// 400003 for a shared subscription that the profile does not allow. Refusals after the first may lack a reason.
    ///
    /// # Errors
    /// The connection must end: 400004 for an invalid filter, 503001 without a leader.
    pub async fn subscribe(
        &mut self,
        requests: Vec<(String, SubscriptionOptions)>,
    ) -> Result<Vec<Result<u8, Refusal>>, Refusal> {
        let mut grants = GrantedFilters::default();
        let mut results = Vec::with_capacity(requests.len());
        let mut has_refused = false;
        for (text, options) in &requests {
            results.push(match self.grant(text, *options, &mut grants) {
                Ok(qos) => Ok(qos),
                Err(invalid) if invalid.code() == ErrorCode::ArgumentInvalid => {
                    return Err(invalid);
                }
                Err(refusal) if has_refused => Err(Refusal::new(refusal.code(), "")),
                Err(refusal) => {
                    has_refused = true;
                    self.note_refused_request(&refusal);
                    Err(refusal)
                }
            });
            yield_periodically(results.len()).await;
        }
        if grants.list.is_empty() {
            return Ok(results);
        }
        let filters = grants.unshared_filters();
        self.update_filters(&filters).await;
        let ends = self.hub.tails.barrier().await?;
        self.add(&grants, &ends);
        for grant in grants.list {
            let Some(name) = grant.shared_name.clone() else {
                continue;
            };
            match self.join(Arc::clone(&name), grant, &ends).await {
                Err(refusal) if refusal.code() == ErrorCode::IotHubQuotaExceeded => {
                    self.note_refused_request(&refusal);
                    for ((text, _), result) in requests.iter().zip(&mut results) {
                        if **text == *name {
                            *result = Err(Refusal::new(refusal.code(), refusal.to_string()));
                        }
                    }
                }
                joined => joined?,
            }
        }
        self.show_subscriptions();
        self.update_channels(&filters).await?;
        self.save(true).await?;
        if self.merges_commands() && !self.commands.is_loaded {
            self.load_commands(&[]).await?;
            self.release_commands();
        }
        Ok(results)
    }

    /// Removes subscriptions. Returns, for each filter, whether a subscription existed.
    ///
    /// # Errors
    /// As [`Self::subscribe`].
    pub async fn unsubscribe(&mut self, filters: Vec<String>) -> Result<Vec<bool>, Refusal> {
        let mut existed = Vec::with_capacity(filters.len());
        let mut removed = BTreeSet::new();
        for text in filters {
            yield_periodically(existed.len()).await;
            let (share, filter) = parse_filter(&text)?;
            if share.is_some() {
                existed.push(self.leave(&text).await);
                continue;
            }
            existed.push(self.find_subscription(&text).is_some() && removed.insert(filter));
        }
        if existed.contains(&true) {
            self.subscriptions
                .retain(|subscription| !removed.contains(&subscription.filter));
            replay::retain(&mut self.replays, |replay| {
                !removed.contains(&replay.filter)
            });
            self.update_filters(&[]).await;
            self.show_subscriptions();
            self.update_channels(&[]).await?;
            self.save(true).await?;
        }
        Ok(existed)
    }

    /// Restores the subscriptions of a kept session that the profile still allows. Returns each partition's end offset.
    pub(super) async fn resume_subscriptions(
        &mut self,
        subscriptions: &[KeptSubscription],
        cursors: &[u64],
    ) -> Result<Cursors, Refusal> {
        let mut grants = GrantedFilters::default();
        let mut start_offsets = Vec::new();
        let mut refused = None;
        for (index, kept) in subscriptions.iter().enumerate() {
            yield_periodically(index).await;
            match self.grant(&kept.filter, kept.options, &mut grants) {
                Ok(_) => start_offsets.push(&kept.from),
                Err(refusal) => refused = Some(refusal),
            }
        }
        if let Some(refusal) = &refused {
            self.note_refused_request(refusal);
        }
        if grants.list.is_empty() {
            return Ok(Cursors::default());
        }
        self.subscription_bytes = grants.added_bytes;
        let filters = grants.unshared_filters();
        let rewinds = !cursors.is_empty() && !filters.is_empty();
        if rewinds {
            let identity = self.identity().clone();
            self.subscriber = Some(Subscriber::new(&self.hub.tails, Some(identity)));
        } else {
            self.update_filters(&filters).await;
        }
        let ends = self.hub.tails.barrier().await?;
        if let Some(subscriber) = self.subscriber.as_ref().filter(|_| rewinds) {
            let unshared = || grants.list.iter().filter(|it| it.shared_name.is_none());
            let parts = unshared().map(|it| (&it.restricted[..], it.options));
            let selection = self.backlog_selection(parts);
            let restricted = unshared().flat_map(|it| it.restricted.iter().cloned());
            let cursors = clamp(cursors, &ends);
            subscriber.resume(&cursors, &ends, restricted.collect(), selection);
        }
        for (grant, from) in grants.list.into_iter().zip(start_offsets) {
            match grant.shared_name.clone() {
                Some(name) => self.join(name, grant, &ends).await?,
                None => self.subscriptions.push(Subscription {
                    filter: grant.filter,
                    options: grant.options,
                    from: if rewinds {
                        clamp(from, &ends)
                    } else {
                        Arc::clone(&ends)
                    },
                }),
            }
        }
        self.sort_subscriptions();
        Ok(ends)
    }

    pub(super) fn find_subscription(&self, filter: &str) -> Option<usize> {
        self.subscriptions
            .binary_search_by(|subscription| subscription.filter.as_str().cmp(filter))
            .ok()
    }

    fn sort_subscriptions(&mut self) {
        self.subscriptions
            .sort_by(|left, right| left.filter.cmp(&right.filter));
    }

    /// Checks one filter and adds it to `grants`. Returns the granted QoS.
    fn grant(
        &self,
        text: &str,
        mut options: SubscriptionOptions,
        grants: &mut GrantedFilters,
    ) -> Result<u8, Refusal> {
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
            let problem = "a shared subscription requires a profile with \"sharedSubscriptions\": true, \
                which is the default with \"offline\": \"stream\"";
            return refuse(ErrorCode::InvalidOperation, problem);
        }
        if share.is_some() && !self.rights.covers(&filter) {
            let problem =
                "a shared filter must lie within one template of the profile's \"subscribe\"";
            return refuse(ErrorCode::IotHubUnauthorizedAccess, problem);
        }
        let restricted = self.rights.restrict(&filter);
        if restricted.is_empty() {
            let problem = "no template in the profile's \"subscribe\" overlaps it";
            return refuse(ErrorCode::IotHubUnauthorizedAccess, problem);
        }
        // QoS 2 requires that a message stays with its session.
        if share.is_some() {
            options.qos = options.qos.min(1);
        }
        if let Some(&index) = grants.indexes.get(text) {
            grants.list[index].options = options;
            return Ok(options.qos);
        }
        if let Err(problem) = self.reserve(
            text,
            share.is_some(),
            charged_bytes(&filter, &restricted),
            grants,
        ) {
            return refuse(ErrorCode::IotHubQuotaExceeded, &problem);
        }
        grants.indexes.insert(text.to_owned(), grants.list.len());
        grants.list.push(GrantedFilter {
            filter,
            restricted,
            shared_name: share.map(|_| text.into()),
            options,
        });
        Ok(options.qos)
    }

    /// Counts a new subscription against the connection's limits, or describes the limit that it exceeds.
    fn reserve(
        &self,
        text: &str,
        is_shared: bool,
        bytes: usize,
        grants: &mut GrantedFilters,
    ) -> Result<(), String> {
        let members = self
            .shared
            .as_ref()
            .map_or(&[][..], |shared| &shared.members[..]);
        if self.find_subscription(text).is_some()
            || members.iter().any(|member| *member.name == *text)
        {
            return Ok(());
        }
        let settings = self.hub.settings();
        let limit = settings.mqtt.max_subscriptions as usize;
        if self.subscriptions.len() + members.len() + grants.added >= limit {
            return Err(format!(
                "a connection may have {limit} subscriptions (mqtt.max_subscriptions)"
            ));
        }
        if is_shared && members.len() + grants.added_shared >= MAX_SHARED_SUBSCRIPTIONS {
            return Err(format!(
                "a connection may have {MAX_SHARED_SUBSCRIPTIONS} shared subscriptions"
            ));
        }
        let limit = settings.limits.max_subscription_bytes as usize;
        if self.subscription_bytes + grants.added_bytes + bytes > limit {
            return Err(format!(
                "a connection's subscriptions may take {limit} bytes (mqtt.max_subscription_bytes)"
            ));
        }
        if self.is_kept() {
            let partitions = self.hub.edge.client().partitions().count();
            let count = self.subscriptions.len() + grants.added + 1;
            let charged = self.subscription_bytes + grants.added_bytes + bytes;
            if stored_size(count, charged, partitions) > MAX_STORED_BYTES {
                return Err(format!(
                    "with {partitions} partitions, a kept session cannot store {count} such filters, even if \
                     mqtt.max_subscriptions allows them: use wildcards or a clean session"
                ));
            }
        }
        grants.added += 1;
        grants.added_shared += usize::from(is_shared);
        grants.added_bytes += bytes;
        Ok(())
    }

    /// Adds or replaces the subscriptions that are not shared.
    fn add(&mut self, grants: &GrantedFilters, ends: &Cursors) {
        replay::retain(&mut self.replays, |replay| {
            let index = grants.indexes.get(replay.filter.as_str());
            index.is_none_or(|index| {
                grants.list[*index].options.retain_handling != RetainHandling::Always
            })
        });
        let mut added = Vec::new();
        for grant in grants
            .list
            .iter()
            .filter(|grant| grant.shared_name.is_none())
        {
            let options = grant.options;
            let existing = self.find_subscription(grant.filter.as_str());
            match existing {
                Some(index) => self.subscriptions[index].options = options,
                None => added.push(Subscription {
                    filter: grant.filter.clone(),
                    options,
                    from: Arc::clone(ends),
                }),
            }
            let replays = match options.retain_handling {
                RetainHandling::Always => true,
                RetainHandling::IfNew => existing.is_none(),
                RetainHandling::Never => false,
            };
            if replays {
                self.replays.push_back(Replay::new(
                    grant.filter.clone(),
                    options,
                    Arc::clone(ends),
                ));
            }
        }
        self.subscriptions.append(&mut added);
        self.sort_subscriptions();
    }

    async fn join(
        &mut self,
        name: Arc<str>,
        grant: GrantedFilter,
        ends: &Cursors,
    ) -> Result<(), Refusal> {
        let session_expiry = self.session_expiry();
        let shared = self.shared.get_or_insert_with(|| {
            let (sender, messages) = mpsc::channel(SHARED_QUEUE_CAPACITY);
            let members = Vec::new();
            Box::new(SharedSubscriptions {
                members,
                sender,
                messages,
            })
        });
        if let Some(existing) = shared.members.iter_mut().find(|member| member.name == name) {
            existing.options = grant.options;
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

    /// Inserts the subscriptions, and the filters that are being `added`, into the trie.
    async fn update_filters(&mut self, added: &[Filter]) {
        // Clients add thousands of filters in many packets, so the existing ones are not processed again.
        let is_addition = !added.is_empty() && self.subscriber.is_some();
        let existing = self.subscriptions.iter().take_while(|_| !is_addition);
        let all: Vec<&Filter> = added
            .iter()
            .filter(|filter| self.find_subscription(filter.as_str()).is_none())
            .chain(existing.map(|existing| &existing.filter))
            .collect();
        let mut filters = Vec::new();
        let mut bytes = 0;
        for (index, filter) in all.into_iter().enumerate() {
            yield_periodically(index).await;
            let restricted = self.rights.restrict(filter);
            bytes += charged_bytes(filter, &restricted);
            filters.extend(restricted);
        }
        if let Some(subscriber) = self.subscriber.as_ref().filter(|_| is_addition) {
            self.subscription_bytes += bytes;
            return subscriber.add_filters(filters);
        }
        self.subscription_bytes = bytes;
        if filters.is_empty() {
            self.subscriber = None;
            return;
        }
        let kept_session = self.is_kept().then(|| self.identity().clone());
        let subscriber = self
            .subscriber
            .get_or_insert_with(|| Subscriber::new(&self.hub.tails, kept_session));
        subscriber.set_filters(filters);
    }

    /// Updates the channels for commands, methods and desired properties to match the subscriptions.
    pub(super) async fn update_channels(&mut self, new_filters: &[Filter]) -> Result<(), Refusal> {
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
        self.sync_channels(targets, new_filters).await?;
        self.release_commands();
        Ok(())
    }
}
