//! A hub's provisioning settings, groups and CAs, decoded and cached per revision.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use parking_lot::Mutex;
use roost_edge::Edge;
use roost_model::document::{DocumentKey, DocumentKind, SiteRole};
use roost_model::{ETag, ErrorCode, HubId, KeyFingerprint, PartitionId, TrustStore};

use crate::enrollment::{Attestation, Certificate, Enrollment};
use crate::error::Error;
use crate::id::excerpt;
use crate::settings::{GroupOptions, Settings};

#[derive(Debug)]
pub(crate) struct Catalog {
    /// The revision of the hub's settings from which this catalog was built.
    revision: u64,
    settings: Option<Settings>,
    /// The effective value of [`Settings::uses_thumbprints`].
    pub(crate) uses_thumbprints: bool,
    /// Keyed by lowercase id.
    pub(crate) groups: BTreeMap<String, Arc<Enrollment>>,
    pub(crate) trust: TrustStore,
    pub(crate) authorities: BTreeMap<String, Certificate>,
    pub(crate) keys: KeyCache,
}

/// Keys of each partition's enrollments, with the version at which they were read. See [`crate::enrollment_keys`].
pub(crate) type KeyCache =
    tokio::sync::Mutex<BTreeMap<PartitionId, (Option<ETag>, BTreeSet<KeyFingerprint>)>>;

/// The newest catalog of each hub.
#[derive(Debug, Default)]
pub(crate) struct Cache(Mutex<BTreeMap<HubId, Arc<Catalog>>>);

impl Catalog {
    /// Returns this node's copy of the catalog. Fails with 401001 once the hub is deleted.
    pub(crate) fn of(edge: &Edge) -> Result<Arc<Catalog>, Error> {
        let id = edge.cluster_hub().id();
        let meta = edge.cluster_hub().cluster().meta_state();
        let deleted = || Error::new(ErrorCode::IotHubNotFound, "the hub was deleted");
        let hub = &meta.hubs.get(&id).ok_or_else(deleted)?.settings;
        let cache: Arc<Cache> = edge.extension().unwrap_or_default();
        if let Some(cached) = cache
            .0
            .lock()
            .get(&id)
            .filter(|entry| entry.revision == hub.revision)
        {
            return Ok(Arc::clone(cached));
        }
        let mut groups = BTreeMap::new();
        let documents = meta.documents.get(&id).into_iter();
        for (key, stored) in documents.flat_map(|all| all.of_kind(DocumentKind::EnrollmentGroup)) {
            groups.insert(key.to_owned(), Arc::new(stored.read::<Enrollment>()?));
        }
        let settings = meta.document(id, &DocumentKey::of::<Settings>(""));
        let settings = settings
            .map(|stored| stored.read::<Settings>())
            .transpose()?;
        let options = meta.document(id, &DocumentKey::of::<GroupOptions>(GroupOptions::ID));
        let options = options
            .map(|stored| stored.read::<GroupOptions>())
            .transpose()?;
        let uses_thumbprints = settings
            .as_ref()
            .and_then(|settings| settings.uses_thumbprints)
            .unwrap_or(options.is_some_and(|options| options.uses_thumbprints));
        let authorities = hub.authorities.iter().map(|(name, authority)| {
            let der = authority.certificate.clone();
            let facts = authority.facts.clone();
            (name.clone(), Certificate { der, facts })
        });
        let catalog = Arc::new(Catalog {
            revision: hub.revision,
            settings,
            uses_thumbprints,
            groups,
            trust: TrustStore::new(hub.authorities.values()),
            authorities: authorities.collect(),
            keys: KeyCache::default(),
        });
        let mut cached = cache.0.lock();
        cached.retain(|hub, _| meta.hubs.contains_key(hub));
        cached.insert(id, Arc::clone(&catalog));
        Ok(catalog)
    }

    /// Returns the settings; a hub has none before provisioning is first used.
    pub(crate) fn settings(&self) -> Result<&Settings, Error> {
        let missing =
            || Error::unavailable("this node does not have the hub's provisioning settings yet");
        self.settings.as_ref().ok_or_else(missing)
    }

    /// Returns the CA certificates of a group.
    pub(crate) fn signers<'a>(
        &'a self,
        group: &'a Enrollment,
    ) -> impl Iterator<Item = &'a Certificate> {
        let (inline, named): (&[Certificate], &[String]) = match &group.attestation {
            Attestation::SigningCertificates(list) => (list, &[]),
            Attestation::Authorities(names) => (&[], names),
            _ => (&[], &[]),
        };
        inline
            .iter()
            .chain(named.iter().filter_map(|name| self.authorities.get(name)))
    }
}

/// Returns the hub of a device that has sent this id scope.
pub(crate) fn select_hub(node: &Edge, scope: &str) -> Result<Edge, Error> {
    if let Some(edge) = hub_of_scope(node, scope) {
        return Ok(edge);
    }
    let hubs = node.all_hubs();
    if hubs.is_empty() {
        return Err(Error::unavailable("the node is starting"));
    }
    // A standby may not have copied the scope yet.
    let is_following = |edge: &&Edge| {
        let role = edge.cluster_hub().site_role();
        matches!(role, SiteRole::Standby | SiteRole::Promoting { .. })
    };
    hubs.iter()
        .filter(is_following)
        .try_for_each(Edge::check_primary)?;
    let cause = format!("no hub has the id scope {:?}", excerpt(scope));
    Err(Error::unauthorized(cause))
}

/// Returns the hub with this id scope. If several have it, returns the one that set it first.
pub(crate) fn hub_of_scope(node: &Edge, scope: &str) -> Option<Edge> {
    let holders = node.all_hubs().into_iter().filter_map(|edge| {
        let catalog = Catalog::of(&edge).ok()?;
        let settings = catalog.settings.as_ref()?;
        settings
            .scope
            .eq_ignore_ascii_case(scope)
            .then_some((settings.scope_since, edge))
    });
    holders
        .min_by_key(|(since, _)| *since)
        .map(|(_, edge)| edge)
}
