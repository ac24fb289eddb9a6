//! The target of a command: hosts, credential and trusted certificates.

mod bearer;
mod context;

use std::path::{Path, PathBuf};

use clap::Args;
use clap::builder::{OsStringValueParser, TypedValueParser as _};
use roost::daemon::owner_socket::KeyRequest;
use roost_model::text::tidy;
use roost_model::{ConnectionString, ConnectionSubject, HubName};

use super::{Credential, ServiceError, read_connection_string};
use crate::dev::{DEFAULT_DATA, Manifest};

/// Options of every command that talks to a hub.
#[derive(Debug, Clone, Args)]
#[command(next_help_heading = "Hub")]
pub(crate) struct TargetArgs {
    /// Use the hub that `roost context create` has saved under this name
    #[arg(long, value_name = "NAME", env = "ROOST_CONTEXT")]
    pub(crate) context: Option<String>,

    /// Connection string of a shared access policy, or a file with it; `-` is standard input
    #[arg(
        long,
        value_name = "STRING",
        env = "ROOST_CONNECTION_STRING",
        hide_env_values = true
    )]
    pub(crate) connection_string: Option<String>,

    /// Access token of an identity provider, or a file with it; takes precedence over a key
    #[arg(long = "token", value_name = "@FILE")]
    pub(crate) access_token: Option<String>,

    /// File of the CA to trust, or of the server's own certificate [default: the development cluster's, else
    /// the system's]
    #[arg(long, value_name = "FILE", env = "ROOST_CA", value_parser = OsStringValueParser::new().map(PathBuf::from))]
    pub(crate) ca: Option<PathBuf>,

    /// Folder of a development cluster, whose owner's connection string is used when none is given
    #[arg(long, value_name = "DIR", env = "ROOST_DATA", default_value = DEFAULT_DATA, value_parser = OsStringValueParser::new().map(PathBuf::from))]
    pub(crate) data: PathBuf,

    /// Select a hub of a development cluster, or the hub for --token, `cluster status` and `cluster verify`
    #[arg(long, value_name = "NAME")]
    pub(crate) hub: Option<HubName>,

    /// Talk to this node instead of the connection string's host
    #[arg(long, value_name = "HOST[:PORT]")]
    pub(crate) via: Option<String>,
}

/// The resolved connection settings for a hub.
#[derive(Debug, Clone)]
pub(crate) struct Target {
    pub(crate) credential: Credential,
    pub(crate) ca: Option<PathBuf>,
    /// The `host[:port]` addresses to try in order. For a development cluster, all its nodes unless one was chosen.
    pub(crate) hosts: Vec<String>,
    /// Whether it belongs to the cluster of `roost dev`.
    pub(crate) is_development: bool,
}

/// What a command acts on, which determines the key to use from a development cluster.
#[derive(Debug, Clone, Copy)]
enum Scope<'a> {
    /// The hub of this name, or the first one.
    Hub(Option<&'a HubName>),
    Cluster,
}

impl TargetArgs {
    /// Finds the hub.
    ///
    /// # Errors
    /// No connection string is given or found, or it is malformed.
    pub(crate) fn resolve(&self) -> Result<Target, ServiceError> {
        let target = self.resolve_in(Scope::Hub(self.hub.as_ref()))?;
        let host = target.credential.hub();
        match &self.hub {
            Some(hub) if hub != host => Err(ServiceError::HubMismatch {
                hub: hub.clone(),
                host: host.clone(),
            }),
            _ => Ok(target),
        }
    }

    /// Finds the cluster, for a command that needs the cluster key once there is one.
    ///
    /// # Errors
    /// As for [`TargetArgs::resolve`]. Also fails if `self.hub` is set, so a command that supports `--hub` must first
    /// remove the value with `Option::take`.
    pub(crate) fn resolve_cluster(&self) -> Result<Target, ServiceError> {
        match self.hub {
            Some(_) => Err(ServiceError::WholeCluster),
            None => self.resolve_in(Scope::Cluster),
        }
    }

    fn explicit_connection_string(&self) -> Option<&str> {
        let explicit = self.connection_string.as_deref();
        explicit.filter(|text| !tidy(text).is_empty())
    }

    fn data_folder(&self) -> PathBuf {
        clean_path(&self.data).unwrap_or_else(|| DEFAULT_DATA.into())
    }

    fn resolve_in(&self, scope: Scope<'_>) -> Result<Target, ServiceError> {
        if let Some((_, context)) = self.selected_context()? {
            return self.resolve_context(context, scope);
        }
        if let Some(target) = self.resolve_bearer(scope)? {
            return Ok(target);
        }
        let explicit = self.explicit_connection_string();
        let explicit = explicit.map(read_connection_string).transpose()?;
        let data = self.data_folder();
        // A development cluster that cannot be read matters only when it is needed.
        let manifest = match (Manifest::read(&data), &explicit) {
            (Ok(manifest), _) => manifest,
            (Err(_), Some(_)) => None,
            (Err(problem), None) => return Err(ServiceError::Manifest(problem)),
        };
        let connection_string = match (&explicit, &manifest) {
            (Some(key), _) => key.clone(),
            (None, Some(manifest)) => development_key(manifest, &data, scope)?,
            (None, None) => return Err(ServiceError::NoTarget(data.join("dev.json"))),
        };
        let host = connection_string.host.as_str().to_owned();
        let manifest = manifest.filter(|manifest| {
            explicit.is_none() || is_development(manifest, &data, &connection_string)
        });
        Ok(Target {
            is_development: manifest.is_some(),
            ca: self
                .ca
                .as_deref()
                .and_then(clean_path)
                .or_else(|| Some(manifest.as_ref()?.ca.clone())),
            hosts: match (&self.via, manifest) {
                (Some(via), _) => vec![host_in(via).to_owned()],
                (None, Some(manifest)) => hosts_of(&manifest, &host),
                (None, None) => vec![host],
            },
            credential: Credential::Key(connection_string),
        })
    }
}

/// Returns whether `key` is a valid connection string for a hub that is not in the development cluster in `data`.
pub(crate) fn is_for_another_hub(key: &str, data: &Path) -> bool {
    let manifest = Manifest::read(data).ok().flatten();
    read_connection_string(key)
        .is_ok_and(|key| manifest.is_none_or(|manifest| !is_development(&manifest, data, &key)))
}

/// Returns the connection string with which a development cluster is used when none is given.
fn development_key(
    manifest: &Manifest,
    data: &Path,
    scope: Scope<'_>,
) -> Result<ConnectionString, ServiceError> {
    let first_owner = || Ok(manifest.connection_strings.iothubowner.parse()?);
    match scope {
        Scope::Hub(None) => first_owner(),
        Scope::Hub(hub) => {
            let request = KeyRequest {
                hub: hub.cloned(),
                policy: None,
            };
            let response = manifest.request_key(data, &request);
            Ok(response.ok_or_else(|| ServiceError::NoRunningNode(data.to_owned()))??)
        }
        Scope::Cluster => match manifest.request_key(data, &KeyRequest::cluster_key()) {
            Some(Ok(key)) => Ok(key),
            Some(Err(_)) | None => first_owner(),
        },
    }
}

/// Returns whether a connection string is the development cluster's. A hub's name does not prove that, because a real
/// hub may have the same name, so the key must match too.
fn is_development(manifest: &Manifest, data: &Path, explicit: &ConnectionString) -> bool {
    let mut addresses = manifest.nodes.iter().map(|node| node.address.to_string());
    if addresses.any(|address| address == explicit.host.as_str()) {
        return true;
    }
    let ConnectionSubject::Policy(policy) = &explicit.subject else {
        return false;
    };
    let request = KeyRequest {
        hub: Some(explicit.host.clone()),
        policy: Some(policy.clone()),
    };
    matches!(manifest.request_key(data, &request), Some(Ok(stored)) if stored == *explicit)
}

/// Strips the quotes that some programs leave around environment values, unless the quoted path exists. Returns `None`
/// for an empty value.
fn clean_path(path: &Path) -> Option<PathBuf> {
    let path = match path.to_str().map(tidy) {
        Some(plain) if !path.exists() => Path::new(plain),
        _ => path,
    };
    Some(path.to_owned()).filter(|path| !path.as_os_str().is_empty())
}

/// Returns the host of an address copied from a browser.
fn host_in(text: &str) -> &str {
    let text = tidy(text);
    let text = text.strip_prefix("https://").unwrap_or(text);
    text.trim_end_matches('/')
}

/// Returns the nodes of a development cluster, starting with `preferred`.
fn hosts_of(manifest: &Manifest, preferred: &str) -> Vec<String> {
    let mut hosts: Vec<String> = manifest
        .nodes
        .iter()
        .map(|node| node.address.to_string())
        .collect();
    hosts.sort_by_key(|host| host != preferred);
    if hosts.is_empty() {
        hosts.push(preferred.to_owned());
    }
    hosts
}

impl Target {
    /// Returns the policy that the commands authenticate as.
    ///
    /// # Errors
    /// The credential is a device's key, or an access token.
    pub(crate) fn policy(&self) -> Result<&str, ServiceError> {
        self.credential.policy()
    }

    pub(crate) fn ca(&self) -> Option<&Path> {
        self.ca.as_deref()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWNER: &str = "HostName=127.0.0.1;SharedAccessKeyName=iothubowner;SharedAccessKey=MDEyMzQ1Njc4OWFiY2RlZjAxMjM0NTY3ODlhYmNkZWY=";

    fn arguments(data: &Path) -> TargetArgs {
        TargetArgs {
            context: None,
            connection_string: None,
            access_token: None,
            ca: None,
            data: data.to_owned(),
            hub: None,
            via: None,
        }
    }

    fn write_manifest(folder: &Path) {
        let node = |id: u8| serde_json::json!({"id": id, "pid": 1, "address": format!("127.0.0.{id}"), "mqtt": 8883, "https": 443, "amqp": null, "metrics": 9600});
        let manifest = serde_json::json!({
            "hostname": "127.0.0.1", "ca": folder.join("ca.pem"),
            "connection_strings": {"iothubowner": OWNER, "service": "", "device": ""},
            "event_hub": "", "nodes": [node(1), node(2)]
        });
        std::fs::write(folder.join("dev.json"), manifest.to_string()).unwrap();
    }

    #[test]
    fn a_development_cluster_is_found_in_its_folder() {
        let folder = tempfile::tempdir().unwrap();
        write_manifest(folder.path());
        let quoted = format!("\"{}\"", folder.path().display());
        let target = arguments(Path::new(&quoted)).resolve().unwrap();
        assert_eq!(target.policy().unwrap(), "iothubowner");
        assert_eq!(target.hosts, ["127.0.0.1", "127.0.0.2"]);
        assert_eq!(target.ca(), Some(folder.path().join("ca.pem").as_path()));
    }

    #[test]
    fn an_explicit_connection_string_takes_precedence_and_other_hubs_do_not_use_the_development_ca()
    {
        let folder = tempfile::tempdir().unwrap();
        write_manifest(folder.path());
        let mut args = arguments(folder.path());
        args.connection_string = Some(OWNER.replace("127.0.0.1", "hub.example.com"));
        args.ca = Some(PathBuf::new());
        let target = args.resolve().unwrap();
        assert_eq!(target.hosts, ["hub.example.com"]);
        assert_eq!(target.ca(), None);
        args.connection_string = Some(OWNER.replace("127.0.0.1", "127.0.0.2"));
        let target = args.resolve().unwrap();
        assert_eq!(target.hosts, ["127.0.0.2", "127.0.0.1"]);
        for via in ["127.0.0.1:8443", "https://127.0.0.1:8443/"] {
            args.via = Some(via.to_owned());
            let target = args.resolve().unwrap();
            assert_eq!(target.hosts, ["127.0.0.1:8443"]);
            assert!(target.ca().is_some());
        }
    }

    #[test]
    fn a_named_hub_is_never_replaced_by_another() {
        let folder = tempfile::tempdir().unwrap();
        write_manifest(folder.path());
        let mut args = arguments(folder.path());
        args.hub = Some("b.local".parse().unwrap());
        assert!(matches!(
            args.resolve(),
            Err(ServiceError::NoRunningNode(_))
        ));
        args.connection_string = Some(OWNER.to_owned());
        assert!(matches!(
            args.resolve(),
            Err(ServiceError::HubMismatch { .. })
        ));
        assert!(matches!(
            args.resolve_cluster(),
            Err(ServiceError::WholeCluster)
        ));
    }

    #[test]
    fn a_connection_string_is_read_from_a_file() {
        let folder = tempfile::tempdir().unwrap();
        let file = folder.path().join("owner");
        std::fs::write(
            &file,
            format!("{}\n", OWNER.replace("127.0.0.1", "hub.example")),
        )
        .unwrap();
        let mut args = arguments(folder.path());
        args.connection_string = Some(file.to_str().unwrap().to_owned());
        assert_eq!(args.resolve().unwrap().hosts, ["hub.example"]);
        // An empty file is an error, not an absent connection string.
        std::fs::write(&file, "").unwrap();
        write_manifest(folder.path());
        let error = args.resolve().unwrap_err();
        assert!(
            matches!(error, ServiceError::ConnectionString(_)),
            "{error}"
        );
        std::fs::remove_file(&file).unwrap();
        for missing in [file.to_str().unwrap(), "owner.key"] {
            args.connection_string = Some(missing.to_owned());
            let error = args.resolve().unwrap_err();
            assert!(error.to_string().contains("nor a file"), "{error}");
        }
    }

    #[test]
    fn a_token_goes_to_the_named_hub_or_the_development_cluster() {
        let folder = tempfile::tempdir().unwrap();
        let mut args = arguments(folder.path());
        args.access_token = Some("a.b.c".to_owned());
        assert!(matches!(args.resolve(), Err(ServiceError::NoHubForToken)));
        write_manifest(folder.path());
        let target = args.resolve().unwrap();
        assert_eq!(target.hosts, ["127.0.0.1", "127.0.0.2"]);
        assert!(matches!(target.policy(), Err(ServiceError::NeedsKey)));
        args.hub = Some("hub.example".parse().unwrap());
        let target = args.resolve().unwrap();
        assert_eq!(target.hosts, ["hub.example"]);
        assert_eq!(target.ca(), None);
    }

    #[test]
    fn a_missing_target_is_reported_with_a_remedy() {
        let folder = tempfile::tempdir().unwrap();
        let mut args = arguments(folder.path());
        let error = args.resolve().unwrap_err().to_string();
        assert!(
            error.contains("roost dev") && error.contains("dev.json"),
            "{error}"
        );
        args.connection_string =
            Some(OWNER.replace("SharedAccessKeyName=iothubowner", "DeviceId=d"));
        let error = args.resolve().unwrap().policy().unwrap_err().to_string();
        assert!(error.contains("belongs to a device"), "{error}");
    }
}
