//! `/admin/profiles`: the topics that plain MQTT devices may use.

use actix_web::http::StatusCode;
use roost_broker::{
    NamedProfile, Profile, delete_profile, get_profile, iter_profiles, put_profile,
};
use roost_model::Precondition;
use serde::Serialize;
use serde_json::Value;

use crate::call::Call;
use crate::error::{ApiError, Code};
use crate::headers::if_match;
use crate::offload;
use crate::respond::{self, HandlerResult};

/// The ETag of every built-in profile.
const BUILT_IN_ETAG: &str = "built-in";

/// A profile. It also has those of the following fields that are set: `description`, `publish`, `subscribe`,
/// `connections`, `offline`, `commands`, `upgradeQos`, `reported`, `desired`, `methods`, `children`, `createChildren`,
/// `denyPublish`, `denySubscribe`, `onDenied`, `queueQos0`, `queueWithoutSession`, `maxQos2InFlight`, `notices`,
/// `sharedSubscriptions`, `replies`.
#[derive(Debug, Serialize)]
#[cfg_attr(test, derive(utoipa::ToSchema))]
#[cfg_attr(test, schema(as = MqttProfile))]
#[serde(rename_all = "camelCase")]
pub(crate) struct ProfileDocument {
    name: String,
    /// A built-in profile cannot be changed.
    built_in: bool,
    etag: String,
    #[serde(flatten)]
    fields: std::collections::BTreeMap<String, Value>,
}

impl From<NamedProfile> for ProfileDocument {
    fn from(named: NamedProfile) -> Self {
        let fields = named
            .profile
            .to_json()
            .as_object()
            .cloned()
            .unwrap_or_default();
        Self {
            name: named.name,
            built_in: named.etag.is_none(),
            etag: named
                .etag
                .map_or_else(|| BUILT_IN_ETAG.to_owned(), |etag| etag.to_string()),
            fields: fields.into_iter().collect(),
        }
    }
}

/// Lists the profiles of plain MQTT devices, the built-in ones included. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/profiles", operation_id = "listProfiles",
    responses((status = 200, body = Vec<ProfileDocument>))))]
pub(crate) async fn list(call: Call) -> HandlerResult {
    respond::array(iter_profiles(call.hub()).map(|named| Ok(ProfileDocument::from(named?)))).await
}

/// Reads a profile of plain MQTT devices. Roost extension.
#[cfg_attr(test, utoipa::path(get, path = "/admin/profiles/{name}", operation_id = "getProfile",
    responses((status = 200, body = ProfileDocument, headers(("ETag" = String))), (status = 404))))]
pub(crate) async fn get(call: Call) -> HandlerResult {
    response(StatusCode::OK, existing(&call).await?)
}

/// Creates or replaces a profile of plain MQTT devices. A change of its rules closes the connections that use it.
/// Roost extension.
#[cfg_attr(test, utoipa::path(put, path = "/admin/profiles/{name}", operation_id = "putProfile",
    params(
        ("name" = String, Path, description = "1 to 64 letters, digits, `-`, `.` or `_`"),
        ("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    request_body(content = Object, description = "The profile's fields. `name`, `builtIn` and `etag` are ignored"),
    responses(
        (status = 200, description = "Replaced", body = ProfileDocument, headers(("ETag" = String))),
        (status = 201, description = "Created", body = ProfileDocument, headers(("ETag" = String))),
        (status = 400, description = "An invalid profile, a built-in name, or too many profiles"),
        (status = 412), (status = 503))))]
pub(crate) async fn put(mut call: Call) -> HandlerResult {
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    let profile = call.json_as(parse).await?;
    let hub = call.hub().clone();
    let name = call.params.get("name").to_owned();
    let stored = Box::pin(async move {
        let status = match get_profile(&hub, &name)?.and_then(|named| named.etag) {
            Some(_) => StatusCode::OK,
            None => StatusCode::CREATED,
        };
        put_profile(&hub, &name, &profile, precondition).await?;
        Ok::<_, ApiError>(status)
    });
    let status = offload::always_async(stored).await?;
    response(status, existing(&call).await?)
}

/// Deletes a profile that no device has. Roost extension.
#[cfg_attr(test, utoipa::path(delete, path = "/admin/profiles/{name}", operation_id = "deleteProfile",
    params(("If-Match" = Option<String>, Header, description = "`*` or an ETag")),
    responses(
        (status = 204),
        (status = 400, description = "The profile is built in, or a device has it"),
        (status = 404), (status = 412), (status = 503))))]
pub(crate) async fn delete(call: Call) -> HandlerResult {
    let precondition = if_match(call.headers()).unwrap_or(Precondition::None);
    delete_profile(call.hub(), &existing(&call).await?.name, precondition).await?;
    respond::no_content()
}

/// Parses a profile, ignoring the read-only fields that [`get`] adds.
fn parse(mut json: Value) -> Result<Profile, ApiError> {
    if let Some(fields) = json.as_object_mut() {
        fields.retain(|name, _| !matches!(name.as_str(), "name" | "builtIn" | "etag"));
    }
    Profile::from_json(json).map_err(|error| ApiError::invalid(error.to_string()))
}

async fn existing(call: &Call) -> Result<NamedProfile, ApiError> {
    let name = call.params.get("name");
    let hub = call.hub().clone();
    let owned_name = name.to_owned();
    let found = offload::always(move || Ok(get_profile(&hub, &owned_name)?)).await?;
    found.ok_or_else(|| {
        let name = roost_model::shorten(name, 64);
        ApiError::new(
            Code::NOT_FOUND,
            format!("there is no profile named {name:?}"),
        )
    })
}

fn response(status: StatusCode, named: NamedProfile) -> HandlerResult {
    let document = ProfileDocument::from(named);
    respond::tagged(status, &document.etag, &document)
}
