//! Creates a standby in the running cluster from a base of its primary that arrives over HTTPS.
//!
//! The body is a [`PrimarySite`] as one line of JSON, followed by the base. That of a dry run is the hub's record alone.
//! [`CopyStep`] describes the bodies of a copy that sends the events first.

mod events;
mod part;

use std::cell::Cell;
use std::io::{BufRead, BufReader, Read};

use anyhow::{Context as _, ensure};
use bytes::Bytes;
use roost_actors::FileStorage;
use roost_admin::standby::{CopyStep, MAX_PARALLEL_PARTITIONS, PrimarySite, StandbyCopy};
use roost_cluster::recovery::{HubRestore, RecoveryError, ReplacedHub};
use roost_cluster::{Cluster, HubAdminError, HubRecord};
use roost_http::{AdminError, StandbyOptions};
use roost_model::HubName;
use roost_model::document::{PeerSite, SiteRecord, SiteRole};
use roost_model::x509::certificates_from;
use tokio::runtime::Handle;
use tokio::sync::mpsc;
use tokio::task::spawn_blocking;

use self::events::stage_events;
use self::part::Part;
use super::restore::{Upload, receive, to_admin_error};

/// The size limit of the first line, which may hold a bundle of CAs.
const MAX_PRIMARY_BYTES: u64 = 1 << 20;
/// The size limit of a record, above the budgets of its settings and documents together.
const MAX_RECORD_BYTES: u64 = 64 << 20;
/// Far above any real epoch, and low enough that failovers cannot overflow it.
const MAX_EPOCH: u64 = 1 << 62;

const NO_CLUSTER_KEY: &str = "this cluster has no key of its own, so the owner of the primary would become its \
operator: run `roost cluster key --out cluster.key`, and repeat this command with `--connection-string cluster.key`";

const UNRELATED_HUB: &str = "this cluster's hub of that name may have devices and is no copy of the primary, so its \
data may exist nowhere else: save it with `roost backup`, and confirm with --yes (discardUnrelated=true)";

pub(super) async fn create_standby(
    cluster: Cluster,
    files: FileStorage,
    chunks: mpsc::Receiver<Bytes>,
    mut options: StandbyOptions,
) -> Result<StandbyCopy, AdminError> {
    let input = Upload::new(chunks);
    let mut copy = StandbyCopy {
        can_stage_events: HubRestore::can_stage_events(&cluster),
        parallel_partitions: MAX_PARALLEL_PARTITIONS,
        ..StandbyCopy::default()
    };
    // These steps are refused unless the hub's old data is gone already.
    options.discard |= matches!(options.step, Some(CopyStep::Events | CopyStep::Finish));
    let replaced = if options.is_dry_run {
        Box::pin(dry_run(&cluster, input, &options)).await
    } else {
        let created = if matches!(options.step, None | Some(CopyStep::Finish)) {
            Box::pin(create(&cluster, files, input, options)).await
        } else {
            Box::pin(stage(&cluster, input, &options, &mut copy)).await
        };
        created.inspect_err(|error| {
            tracing::warn!(error = format!("{error:#}"), "a standby was not created");
        })
    };
    if let Some(replaced) = replaced.map_err(|error| to_admin_error(&cluster, &error))? {
        copy.replaces_hub = true;
        copy.replaced_role = Some(replaced.role.into());
        copy.has_unrelated_data = replaced.has_unrelated_data;
    }
    copy.cluster = format!("{:032x}", cluster.meta_state().cluster.unwrap_or_default());
    Ok(copy)
}

/// Returns the hub that the standby would replace.
async fn dry_run(
    cluster: &Cluster,
    input: Upload,
    options: &StandbyOptions,
) -> anyhow::Result<Option<ReplacedHub>> {
    let hub = spawn_blocking(move || read_record(input)).await?;
    let hub = hub.context("cannot use the hub's record")?;
    check(cluster, &hub, options).await
}

/// Handles the steps before the base. Returns the hub that the standby replaces.
async fn stage(
    cluster: &Cluster,
    input: Upload,
    options: &StandbyOptions,
    copy: &mut StandbyCopy,
) -> anyhow::Result<Option<ReplacedHub>> {
    let reading = spawn_blocking(move || {
        let mut input = BufReader::new(input);
        let site = read_site(&mut input).context("cannot use the description of the primary")?;
        let hub = read_record(Part::new(&mut input)).context("cannot use the hub's record")?;
        check_origin(&site, &hub)?;
        let has_events = !input.fill_buf()?.is_empty();
        anyhow::Ok((site, hub, has_events.then_some(input)))
    });
    let (site, hub, events) = reading.await??;
    let replaced = check(cluster, &hub, options).await?;
    if options.step == Some(CopyStep::Prepare) {
        ensure!(
            events.is_none(),
            "the body continues after the hub's record"
        );
        let prepared = Box::pin(HubRestore::prepare_standby(
            cluster,
            hub,
            &site,
            options.discard,
        ));
        prepared.await.map_err(RecoveryError::from)?;
        tracing::info!(hub = %options.name, "receiving the events of a new standby");
        return Ok(replaced);
    }
    let continued = Box::pin(HubRestore::continue_standby(cluster, &hub)).await;
    let (restore, held) = continued.map_err(RecoveryError::from)?;
    copy.held_events = held;
    if let Some(input) = events {
        let parallel = options.parallel;
        spawn_blocking(move || stage_events(&restore, &hub, true, parallel, input)).await??;
    }
    Ok(replaced)
}

/// Returns the hub that the standby has replaced.
async fn create(
    cluster: &Cluster,
    files: FileStorage,
    input: Upload,
    options: StandbyOptions,
) -> anyhow::Result<Option<ReplacedHub>> {
    let name = options.name.clone();
    let (node, storage) = (cluster.clone(), files.clone());
    let runtime = Handle::current();
    let receiving = spawn_blocking(move || {
        let mut input = BufReader::new(input);
        let site = read_site(&mut input).context("cannot use the description of the primary")?;
        let replaced = Cell::new(None);
        let begin = |hub: HubRecord| -> anyhow::Result<HubRestore> {
            check_origin(&site, &hub)?;
            replaced.set(runtime.block_on(check(&node, &hub, &options))?);
            let begun = if options.step.is_some() {
                let continued = runtime.block_on(HubRestore::continue_standby(&node, &hub));
                continued.map(|(restore, _)| restore)
            } else {
                runtime.block_on(HubRestore::begin_standby(&node, &hub, options.discard))
            };
            Ok(begun.map_err(RecoveryError::from)?)
        };
        let received = if options.step.is_some() {
            let (restore, base) = receive(&node, storage, Part::new(&mut input), begin)?;
            // The other nodes get these events with their snapshots.
            stage_events(&restore, &base.hub, false, options.parallel, input)?;
            (restore, base)
        } else {
            receive(&node, storage, input, begin)?
        };
        anyhow::Ok((site, replaced.get(), received))
    });
    let (site, replaced, (restore, base)) = receiving.await??;
    check_name(&base.hub, &name)?;
    let staged = restore.hub_id();
    let move_files = move |hub| {
        let staged = files.hub_folder(staged);
        staged.move_uploads_to(&files.hub_folder(hub))
    };
    let commit = restore.commit_standby_with_files(base.hub, site, base.partitions, move_files);
    Box::pin(commit).await?;
    tracing::info!(hub = %name, "this site is the hub's standby");
    Ok(replaced)
}

/// Checks that the cluster can take the standby, and returns the hub that it would replace.
async fn check(
    cluster: &Cluster,
    hub: &HubRecord,
    options: &StandbyOptions,
) -> anyhow::Result<Option<ReplacedHub>> {
    check_name(hub, &options.name)?;
    let replaced = HubRestore::check_standby(cluster, hub, options.discard).await;
    let Some(replaced) = replaced.map_err(RecoveryError::from)? else {
        return Ok(None);
    };
    let refuse = |reason: &str| RecoveryError::from(HubAdminError::Impossible(reason.to_owned()));
    // Without a cluster key the first hub's owner is the operator. A former site of the same hub keeps its owner.
    let is_former_site = replaced.is_related && replaced.role != SiteRole::Primary;
    if !is_former_site && cluster.meta_state().cluster_key.is_none() {
        return Err(refuse(NO_CLUSTER_KEY).into());
    }
    // A dry run reports this instead, so that the command can ask.
    if replaced.has_unrelated_data && !options.discard_unrelated && !options.is_dry_run {
        return Err(refuse(UNRELATED_HUB).into());
    }
    Ok(Some(replaced))
}

fn check_origin(site: &SiteRecord, hub: &HubRecord) -> anyhow::Result<()> {
    ensure!(
        site.peer.iter().all(|peer| peer.cluster == hub.cluster),
        "the base is from another cluster than the primary: check that all its addresses lead to one site"
    );
    Ok(())
}

fn check_name(hub: &HubRecord, expected: &HubName) -> anyhow::Result<()> {
    let name = &hub.definition.settings.configuration.name;
    ensure!(
        name.matches(expected.as_str()),
        "the body holds the hub {name}, not {expected}"
    );
    Ok(())
}

/// Blocks.
fn read_record(input: impl Read) -> anyhow::Result<HubRecord> {
    let mut bytes = Vec::new();
    input.take(MAX_RECORD_BYTES).read_to_end(&mut bytes)?;
    let hub = HubRecord::from_bytes(&bytes)?;
    hub.validate()?;
    Ok(hub)
}

/// Reads the first line, and returns the record of a standby of that primary. Blocks.
fn read_site(input: impl BufRead) -> anyhow::Result<SiteRecord> {
    let mut line = String::new();
    input.take(MAX_PRIMARY_BYTES).read_line(&mut line)?;
    let primary: PrimarySite = serde_json::from_str(&line)?;
    let parse_id = |field: &str, text: &str| {
        let id = u128::from_str_radix(text, 16).ok();
        id.with_context(|| format!("{field} must be 32 hexadecimal digits, not {text:.64}"))
    };
    let peer = PeerSite {
        pair: parse_id("pair", &primary.pair)?,
        cluster: parse_id("cluster", &primary.cluster)?,
        addresses: primary.addresses,
        ca: primary.ca_certificate,
        // Only this cluster's operator may create a standby.
        is_trusted: true,
    };
    peer.check().map_err(anyhow::Error::msg)?;
    if let Some(ca) = &peer.ca {
        certificates_from(ca.as_bytes()).context("invalid caCertificate")?;
    }
    let epoch = primary.epoch;
    ensure!(epoch <= MAX_EPOCH, "the epoch {epoch} is out of range");
    Ok(SiteRecord {
        epoch,
        role: SiteRole::Standby,
        peer: Some(peer),
        ..SiteRecord::default()
    })
}

#[cfg(test)]
mod tests {
    use serde_json::{Value, json};

    use super::*;

    /// Returns a body whose first line has `field` replaced.
    fn body(field: &str, value: Value) -> String {
        let mut primary =
            json!({"cluster": "a", "pair": "b", "epoch": 3, "addresses": ["10.0.0.1:443"]});
        primary[field] = value;
        format!("{primary}\nthe base")
    }

    #[test]
    fn the_first_line_becomes_the_record_of_a_standby_that_trusts_its_primary() {
        let body = body("epoch", json!(4));
        let mut input = body.as_bytes();
        let site = read_site(&mut input).unwrap();
        assert_eq!((site.role, site.epoch), (SiteRole::Standby, 4));
        let peer = site.peer.unwrap();
        assert_eq!((peer.cluster, peer.pair, peer.is_trusted), (10, 11, true));
        assert_eq!(input, b"the base");
    }

    #[test]
    fn a_primary_that_could_not_be_followed_is_refused() {
        for (field, value, cause) in [
            ("pair", json!(""), "pair must be"),
            ("addresses", json!([]), "addresses"),
            ("addresses", json!(["10.0.0.1"]), "host:port"),
            ("caCertificate", json!("ca.pem"), "caCertificate"),
            ("epoch", json!(u64::MAX), "out of range"),
        ] {
            let error = read_site(body(field, value).as_bytes()).unwrap_err();
            assert!(error.to_string().contains(cause), "{error}");
        }
    }
}
