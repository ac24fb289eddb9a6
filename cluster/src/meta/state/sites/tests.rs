use roost_model::document::{AccessSettings, Ceilings};
use roost_model::lineage::Relation;
use roost_model::routing::{HubRouting, Routing};
use roost_model::{NodeId, Precondition, Timestamp};

use super::*;
use crate::control::hub_admin::new_cluster_key;
use crate::meta::samples::{put_document, set_role, with_hubs};
use crate::meta::{AccessCommand, AddressCommand, CopiedItem, CopyStep};

const HUB: HubId = HubId(1);
const FORCED: SiteRole = SiteRole::Promoting { is_forced: true };

fn with_role(role: SiteRole) -> MetaState {
    let mut state = with_hubs(&[1, 1]);
    set_role(&mut state, HUB, 1, role);
    state
}

/// Applies a command, and returns the error that its proposer would see.
fn propose(state: &mut MetaState, command: MetaCommand) -> Result<(), MetaError> {
    match state.apply(command) {
        MetaOutcome::Rejected(rejection) => Err(state.decode_rejection(HUB, rejection)),
        _ => Ok(()),
    }
}

fn configure(
    state: &mut MetaState,
    hub: HubId,
    change: impl FnOnce(&mut HubConfiguration),
) -> Result<(), MetaError> {
    let settings = &state.hubs[&hub].settings;
    let mut configuration = Box::new(settings.configuration.clone());
    change(&mut configuration);
    let command = MetaCommand::Configure {
        hub,
        configuration,
        read: settings.etag,
    };
    propose(state, command)
}

fn set_aliases(state: &mut MetaState, hub: HubId, names: &[&str]) -> Result<(), MetaError> {
    let aliases = names.iter().map(|name| HubName::parse(name).unwrap());
    configure(state, hub, |hub| hub.aliases = aliases.collect())
}

fn access_key(id: &str) -> DocumentKey {
    DocumentKey::of::<AccessSettings>(id)
}

fn grace(state: &MetaState) -> Option<RestoreGrace> {
    let stored = state.document(HUB, &DocumentKey::of::<RestoreGrace>(""))?;
    Some(stored.read().unwrap())
}

fn put_access(id: &str) -> MetaCommand {
    MetaCommand::Document {
        hub: HUB,
        key: access_key(id),
        bytes: Some(vec![1_u8].into()),
        read: None,
    }
}

/// One command for each part that a standby copies, apart from the configuration.
fn copied_changes() -> Vec<MetaCommand> {
    let document: Routing = serde_json::from_str("{}").unwrap();
    let routing = HubRouting::default().revise(document, Timestamp(1), Level::NEWEST);
    let certificate = HubCertificate {
        chain_pem: "chain".to_owned(),
        key_pem: "key".to_owned(),
    };
    let change = AccessCommand::PutPolicy {
        policy: new_cluster_key(),
        precondition: Precondition::None,
        limit: 9,
    };
    vec![
        MetaCommand::CreateConsumerGroup {
            hub: HUB,
            name: "g".to_owned(),
            limit: 9,
        },
        MetaCommand::DeleteConsumerGroup {
            hub: HUB,
            name: "g".to_owned(),
        },
        MetaCommand::Access { hub: HUB, change },
        MetaCommand::SetRouting(HUB, Arc::new(routing.unwrap())),
        MetaCommand::SetCertificate(HUB, Some(certificate)),
        put_access(""),
    ]
}

/// Lists all parts of the hub's record.
fn items(source: &MetaState) -> Vec<CopiedItem> {
    let mut items = vec![
        CopiedItem::Settings(Box::new(source.hubs[&HUB].settings.clone())),
        CopiedItem::Routing(source.routing.get(&HUB).cloned()),
        CopiedItem::Certificate(source.certificates.get(&HUB).cloned()),
    ];
    for (key, document) in source.documents[&HUB].iter() {
        items.push(CopiedItem::Document(key.clone(), Some(document.clone())));
    }
    items
}

fn copy(standby: &mut MetaState, source: &MetaState) {
    let step = CopyStep {
        epoch: 1,
        revision: source.standby_revision(HUB).unwrap(),
        settings_revision: source.hubs[&HUB].settings.revision,
        items: standby.differences(HUB, items(source)),
        is_last: true,
    };
    let outcome = standby.apply(MetaCommand::Site(HUB, SiteChange::Copy(step)));
    assert_eq!(outcome, MetaOutcome::Done);
}

#[test]
fn a_site_record_is_replaced_only_if_it_is_the_expected_one() {
    let mut state = with_role(SiteRole::Standby);
    assert_eq!(state.site_role(HubId(0)), SiteRole::Primary);
    assert_eq!(Vec::from_iter(state.hubs_with_site_record()), [HUB]);
    let stored = state.site(HUB);
    let mut reset = |hub, expected: &SiteRecord| {
        let change = SiteChange::Replace {
            expected: Box::new(expected.clone()),
            next: Box::default(),
            at: Timestamp(1),
        };
        state.change_site(hub, change).map(drop)
    };
    let outdated = SiteRecord::default();
    assert_eq!(reset(HubId(2), &outdated), Err(MetaRejection::UnknownHub));
    assert_eq!(
        reset(HUB, &outdated),
        Err(MetaRejection::PreconditionFailed)
    );
    assert_eq!(reset(HUB, &stored), Ok(()));
    assert!(state.documents.is_empty());
    assert_eq!(state.hubs[&HUB].settings.revision, 0);
}

#[test]
fn an_unreadable_site_record_counts_as_demoted() {
    let mut state = with_hubs(&[1, 1]);
    let command = MetaCommand::Document {
        hub: HUB,
        key: DocumentKey::of::<SiteRecord>(""),
        bytes: Some(vec![u8::MAX].into()),
        read: None,
    };
    propose(&mut state, command).unwrap();
    assert_eq!(state.site_role(HUB), SiteRole::Demoted);
    assert_eq!(state.site(HUB).role, SiteRole::Demoted);
}

#[test]
fn only_a_primary_changes_what_is_copied_and_each_change_raises_the_revision() {
    let mut primary = with_role(SiteRole::Primary);
    for command in copied_changes() {
        let revision = primary.standby_revision(HUB);
        propose(&mut primary, command).unwrap();
        assert!(primary.standby_revision(HUB) > revision);
    }
    for role in [
        SiteRole::Standby,
        FORCED,
        SiteRole::Demoted,
        SiteRole::Replacing,
    ] {
        let mut state = with_role(role);
        assert_eq!(state.site_role(HUB), role);
        let before = state.clone();
        for command in copied_changes() {
            assert_eq!(
                propose(&mut state, command),
                Err(MetaError::NotPrimary(role))
            );
        }
        let refusal = set_aliases(&mut state, HUB, &["other.local"]).unwrap_err();
        let message = refusal.to_string();
        assert_eq!(Some(message.as_str()), role.refusal());
        assert_eq!(state, before);
    }
}

#[test]
fn a_standby_changes_what_is_site_local() {
    let mut state = with_role(SiteRole::Standby);
    set_aliases(&mut state, HUB, &["localhost", "10.0.0.8"]).unwrap();
    set_aliases(&mut state, HubId(0), &["other.local"]).unwrap();
    let add = AddressCommand::Add {
        hub: HUB,
        holder: NodeId(1),
    };
    for command in [
        put_document(HUB, "", Some(1), None),
        MetaCommand::Address(IpAddr::from([10, 0, 0, 9]), add),
        MetaCommand::DeleteHub(HUB),
    ] {
        propose(&mut state, command).unwrap();
    }
}

#[test]
fn a_primary_with_another_site_is_not_renamed() {
    let mut state = with_role(SiteRole::Primary);
    let rename = |hub: &mut HubConfiguration| hub.name = HubName::parse("new.local").unwrap();
    let refusal = configure(&mut state, HUB, rename).unwrap_err();
    let message = refusal.to_string();
    assert!(message.contains("roost standby remove"), "{message}");
    assert_eq!(configure(&mut state, HubId(0), rename), Ok(()));
}

#[test]
fn a_copy_keeps_the_versions_of_the_source_and_deletes_what_the_source_lacks() {
    let mut source = with_role(SiteRole::Primary);
    for command in copied_changes() {
        propose(&mut source, command).unwrap();
    }
    let mut standby = with_hubs(&[1, 1]);
    propose(&mut standby, put_access("old")).unwrap();
    set_role(&mut standby, HUB, 1, SiteRole::Standby);
    copy(&mut standby, &source);
    assert_eq!(standby.hubs[&HUB].settings, source.hubs[&HUB].settings);
    assert_eq!(standby.routing, source.routing);
    assert_eq!(standby.certificates, source.certificates);
    let key = access_key("");
    assert_eq!(standby.document(HUB, &key), source.document(HUB, &key));
    assert_eq!(standby.document(HUB, &access_key("old")), None);
    let copied = standby.site(HUB).copied_revision;
    assert_eq!(Some(copied), source.standby_revision(HUB));
}

#[test]
fn a_grace_period_outlasts_a_planned_failover() {
    let mut source = with_role(FORCED);
    set_role(&mut source, HUB, 1, SiteRole::Primary);
    let mut standby = with_role(SiteRole::Standby);
    copy(&mut standby, &source);
    set_role(
        &mut standby,
        HUB,
        2,
        SiteRole::Promoting { is_forced: false },
    );
    set_role(&mut standby, HUB, 2, SiteRole::Primary);
    assert_eq!(
        grace(&standby),
        Some(RestoreGrace::starting_at(Timestamp(1)))
    );
}

#[test]
fn a_copy_leaves_out_what_is_site_local_or_taken() {
    let mut source = with_role(SiteRole::Primary);
    let names = ["10.0.0.1", "a.local", "localhost", "taken.local"];
    set_aliases(&mut source, HUB, &names).unwrap();
    let ceilings = |id| put_document(HUB, id, Some(1), None);
    propose(&mut source, ceilings("source")).unwrap();
    let mut standby = with_role(SiteRole::Standby);
    set_aliases(&mut standby, HubId(0), &["taken.local"]).unwrap();
    set_aliases(&mut standby, HUB, &["10.1.0.1"]).unwrap();
    propose(&mut standby, ceilings("own")).unwrap();
    let revision = standby.hubs[&HUB].settings.revision;

    copy(&mut standby, &source);
    let settings = &standby.hubs[&HUB].settings;
    let hosts = Vec::from_iter(settings.hosts().map(HubName::as_str));
    assert_eq!(hosts, ["hub1.local", "a.local", "10.1.0.1"]);
    assert_eq!(settings.revision, revision + 1);
    let has = |id| standby.document(HUB, &DocumentKey::of::<Ceilings>(id));
    assert!(has("own").is_some() && has("source").is_none());
    assert_eq!(standby.site_role(HUB), SiteRole::Standby);
    assert!(standby.differences(HUB, items(&source)).is_empty());
}

#[test]
fn a_certificate_raises_only_the_revision_of_its_own_hub_and_only_with_another_site() {
    let mut state = with_role(SiteRole::Primary);
    let mut set = |hub| {
        let certificate = HubCertificate {
            chain_pem: "chain".to_owned(),
            key_pem: "key".to_owned(),
        };
        let command = MetaCommand::SetCertificate(hub, Some(certificate));
        propose(&mut state, command).unwrap();
        [HubId(0), HUB].map(|hub| state.standby_revision(hub).unwrap())
    };
    assert_eq!(set(HubId(0)), [1, 1]);
    assert_eq!(set(HUB), [1, 2]);
    assert_eq!(set(HUB), [1, 2]);
}

#[test]
fn a_copy_is_fenced_by_the_role_the_epoch_and_a_newer_copy() {
    let begin = |state: &mut MetaState, epoch, revision| {
        let step = CopyStep {
            epoch,
            revision,
            settings_revision: 0,
            items: Vec::new(),
            is_last: false,
        };
        state.change_site(HUB, SiteChange::Copy(step)).is_ok()
    };
    let mut state = with_role(SiteRole::Standby);
    assert!(begin(&mut state, 1, 5));
    assert!(begin(&mut state, 1, 5));
    assert!(!begin(&mut state, 1, 4));
    assert!(!begin(&mut state, 0, 6));
    let site = state.site(HUB);
    assert_eq!((site.copied_revision, site.copying_revision), (0, 5));
    set_role(&mut state, HUB, 1, SiteRole::Demoted);
    assert!(!begin(&mut state, 1, 6));
}

#[test]
fn only_a_forced_promotion_gives_the_hub_a_new_id() {
    let mut state = with_role(SiteRole::Standby);
    let mut ids = vec![state.hub_lineage(HUB).unwrap().id()];
    for (epoch, role, relation) in [
        (2, SiteRole::Promoting { is_forced: false }, Relation::Same),
        (4, FORCED, Relation::Descendant),
        (4, FORCED, Relation::Same),
        (4, SiteRole::Primary, Relation::Same),
        (6, FORCED, Relation::Descendant),
    ] {
        let before = state.hub_lineage(HUB).unwrap();
        set_role(&mut state, HUB, epoch, role);
        let after = state.hub_lineage(HUB).unwrap();
        assert_eq!(after.relation_to(&before), relation);
        assert_eq!(ids.contains(&after.id()), relation == Relation::Same);
        ids.push(after.id());
    }
}

#[test]
fn only_a_forced_promotion_starts_a_grace_period() {
    for is_forced in [false, true] {
        let mut state = with_role(SiteRole::Standby);
        set_role(&mut state, HUB, 3, SiteRole::Promoting { is_forced });
        set_role(&mut state, HUB, 3, SiteRole::Primary);
        let expected = is_forced.then(|| RestoreGrace::starting_at(Timestamp(3)));
        assert_eq!(grace(&state), expected);
    }
}

#[test]
fn only_a_forced_promotion_at_level_9_raises_the_entity_tags() {
    for (level, is_forced, jumps) in [
        (Level::V0_6, true, true),
        (Level::V0_6, false, false),
        (Level::V0_5, true, false),
    ] {
        let mut state = with_role(SiteRole::Standby);
        state.level = level;
        set_role(&mut state, HUB, 3, SiteRole::Promoting { is_forced });
        set_role(&mut state, HUB, 3, SiteRole::Primary);
        propose(&mut state, put_access("")).unwrap();
        let document = state.document(HUB, &access_key("")).unwrap();
        assert_eq!(document.etag > ETag(1), jumps);
        let routing = state.routing.get(&HUB);
        assert_eq!(routing.map(|it| it.etag > ETag(1)), jumps.then_some(true));
    }
}

#[test]
fn only_the_deletion_of_a_primary_at_level_9_is_recorded() {
    for (level, role, is_recorded) in [
        (Level::V0_6, SiteRole::Primary, true),
        (Level::V0_6, SiteRole::Standby, false),
        (Level::V0_5, SiteRole::Primary, false),
    ] {
        let mut state = with_role(role);
        state.level = level;
        let key = DocumentKey {
            kind: DocumentKind::ProvisioningSettings,
            id: String::new(),
        };
        state
            .change_document(HubId(0), key, Some(vec![1_u8].into()), None)
            .unwrap();
        let own_key = state.hubs[&HUB].settings.policies["owner"]
            .primary
            .fingerprint();
        let other_key = new_cluster_key().primary.fingerprint();
        propose(&mut state, MetaCommand::DeleteHub(HUB)).unwrap();
        let stored = state.document(HubId(0), &DocumentKey::of::<DeletedHubs>(""));
        let deleted = stored
            .map(|stored| stored.read::<DeletedHubs>().unwrap())
            .unwrap_or_default();
        assert_eq!(deleted.contains("hub1.local", own_key), is_recorded);
        assert!(!deleted.contains("hub1.local", other_key));
    }
}

#[test]
fn a_rescue_demotes_a_site_that_cannot_continue() {
    let active = |epoch| SiteMode::Active { epoch, start: None };
    let stopped = |epoch| SiteMode::Stopped {
        epoch,
        replicated_at: None,
    };
    let planned = SiteRole::Promoting { is_forced: false };
    for (role, mode, expected) in [
        (SiteRole::Primary, active(1), (SiteRole::Primary, 1)),
        (SiteRole::Primary, stopped(2), (SiteRole::Demoted, 2)),
        (SiteRole::Standby, active(0), (SiteRole::Demoted, 1)),
        (planned, stopped(0), (SiteRole::Demoted, 1)),
        (FORCED, stopped(0), (FORCED, 1)),
        (FORCED, stopped(3), (SiteRole::Demoted, 3)),
        (SiteRole::Replacing, stopped(1), (SiteRole::Replacing, 1)),
    ] {
        let mut state = with_role(role);
        state.rescue_site(HUB, &[active(0), mode]).unwrap();
        let site = state.site(HUB);
        assert_eq!((site.role, site.epoch), expected, "{role:?}");
    }

    let mut single = with_hubs(&[1, 1]);
    single.rescue_site(HUB, &[SiteMode::default()]).unwrap();
    assert!(single.documents.is_empty());
}
