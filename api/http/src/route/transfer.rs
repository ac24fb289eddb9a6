//! `/admin/export` and `/admin/import`: the registry as a stream of lines.

use actix_web::HttpResponse;
use actix_web::http::header::{CONTENT_TYPE, HeaderName};
use roost_model::{Action, Actions, Level};

use crate::audit::Record;
use crate::call::Call;
use crate::dto::Contents;
#[cfg(test)]
use crate::dto::{ExportLine, ImportReport, ImportRequest};
use crate::key_guard::KeyGuard;
use crate::respond::HandlerResult;
use crate::{body, export, import};

/// One JSON document per line.
const NDJSON: &str = "application/x-ndjson";
/// Lists the parts that an export omits because the caller lacks permission.
const OMITTED_HEADER: HeaderName = HeaderName::from_static("roost-left-out");
/// Makes an import stop when the client disconnects.
const STOP_ON_DISCONNECT: &str = "roost-stop-on-disconnect";

/// Exports all devices and modules in the format of `devices.txt`, one per line. Roost extension.
///
/// Each partition is a consistent snapshot, unless its leader changes during the export. If the export fails, the
/// connection is closed before the body ends. Twins are included only if the policy also has ServiceConnect.
#[cfg_attr(test, utoipa::path(get, path = "/admin/export", operation_id = "exportDevices",
    params(("excludeKeys" = Option<bool>, Query, description = "Leaves out keys and thumbprints; false when absent")),
    responses(
        (status = 200, description = "Lines that end with CR LF", content_type = NDJSON, body = ExportLine,
            headers(("roost-left-out" = String, description = "`twins` for a policy without ServiceConnect"))),
        (status = 503))))]
pub(crate) async fn export(call: Call) -> HandlerResult {
    let contents = Contents {
        keys: !call.query.flag("excludeKeys")?,
        twins: call.allows(Action::ReadTwins),
    };
    if contents.keys {
        call.require(Action::ReadKeys)?;
    }
    let details = format!("keys={}; twins={}", contents.keys, contents.twins);
    Record::set_details(&call.request, &details);
    let guard = KeyGuard::for_call(&call);
    let stream = export::start(call.hub(), call.caller(), contents, guard).await?;
    let mut response = HttpResponse::Ok();
    response.insert_header((CONTENT_TYPE, NDJSON));
    if !contents.twins {
        response.insert_header((OMITTED_HEADER, "twins"));
    }
    Ok(response.streaming(stream))
}

/// Runs any number of registry operations, one per line of the body, in large batches. Roost extension.
///
/// The response starts immediately and streams until the import ends. A failed line is reported and counted, and does
/// not stop the others. Lines about one device and its modules run in order. Lines with a twin also need
/// ServiceConnect. An existing identity keeps the fields that its line omits.
#[cfg_attr(test, utoipa::path(post, path = "/admin/import", operation_id = "importDevices",
    params(
        ("firstLine" = Option<u64>, Query, minimum = 1,
            description = "The number of the body's first line; 1 when absent"),
        ("keepGenerations" = Option<bool>, Query,
            description = "Gives new identities the `generationId` of their lines. Needs the action `manage-hub`"),
        ("dryRun" = Option<bool>, Query,
            description = "Changes nothing, and reports what each line would change. Read the response while sending"),
        ("buffer" = Option<bool>, Query,
            description = "Reads the whole body, of at most 16 MiB, before the first line is imported. For clients \
                that cannot read a response while they send, such as browsers"),
        ("mergeTags" = Option<bool>, Query,
            description = "Whether the tags of each line are merged into the stored ones, or replace them. When \
                absent, those of CSV are merged and those of JSON replace"),
        ("force" = Option<bool>, Query,
            description = "Lets lines enable disabled devices, and give existing identities other credentials"),
        ("idColumn" = Option<String>, Query,
            description = "The column of a CSV body that holds the device ids; `id` or `deviceId` when absent"),
        ("roost-report-removed-tags" = Option<bool>, Header,
            description = "Whether reports have `removedTags`. It costs a read for each line that replaces tags"),
        ("roost-stop-on-disconnect" = Option<bool>, Header,
            description = "Whether a disconnect also drops the lines that were received and have not started")),
    request_body(
        content = ImportRequest,
        content_type = NDJSON,
        description = "One document per line, as `devices.txt` has them, or a JSON array, or CSV with a header"),
    responses(
        (status = 200, description = "One document per line; the last one has the type `result`", content_type = NDJSON,
            body = ImportReport),
        (status = 409),
        (status = 503))))]
pub(crate) async fn import(mut call: Call) -> HandlerResult {
    call.rely_on(Actions::of(&[
        Action::WriteTwins,
        Action::ReadEvents,
        Action::SendMessages,
    ]));
    let first_line = call.query.number("firstLine", 1..=u64::MAX, 1)?;
    let keep_generations = call.query.flag("keepGenerations")?;
    if keep_generations {
        // Back ends rely on the generation to tell a device from an earlier one with its id.
        call.require(Action::ManageHub)?;
    }
    let is_dry_run = call.query.flag("dryRun")?;
    if is_dry_run {
        call.require(Action::ReadDevices)?;
        call.rely_on(Action::ReadTwins.into());
        Record::set_details(&call.request, "dry run");
    }
    let stop_on_disconnect = call
        .headers()
        .get(STOP_ON_DISCONNECT)
        .is_some_and(|value| value == "true");
    let reports_removed_tags = call
        .headers()
        .get("roost-report-removed-tags")
        .is_some_and(|value| value == "true");
    if reports_removed_tags {
        call.rely_on(Action::ReadTwins.into());
    }
    // Until the upgrade is finished, a request means what it does at a node of release 0.7.
    let is_upgraded = call.hub().level() >= Level::V0_8;
    let is_forced = call.query.flag("force")? || !is_upgraded;
    let is_chosen = call.query.get("mergeTags")?.is_some() || !is_upgraded;
    let merges_tags = is_chosen.then_some(call.query.flag("mergeTags")?);
    let id_column = call
        .query
        .get("idColumn")?
        .filter(|name| !name.is_empty())
        .map(str::to_owned);
    let is_buffered = call.query.flag("buffer")?;
    body::refuse_compressed(&call.request)?;
    let payload = call.take_payload()?;
    let options = import::Options {
        first_line,
        stop_on_disconnect,
        keep_generations,
        is_dry_run,
        is_buffered,
        is_forced,
        merges_tags,
        reports_removed_tags,
        id_column,
    };
    let stream = import::start(&call, payload, options)?;
    Ok(HttpResponse::Ok()
        .insert_header((CONTENT_TYPE, NDJSON))
        .streaming(stream))
}
