//! `roost enrollment create`

use std::path::{Path, PathBuf};

use anyhow::{Context as _, bail, ensure};
use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use clap::{Args, ValueEnum};
use reqwest::Method;
use roost::files;
use roost::output::{one_line, outln};
use roost_admin::issuance::EnrollmentIssuer;
use roost_admin::provisioning as api;
use roost_model::CertificateFacts;
use roost_model::exact::check_integers;
use roost_model::text::tidy;
use roost_model::x509::certificates_from;
use serde::Deserialize;
use serde_json::{Map, Value};

use crate::cli::input;
use crate::cli::provisioning::CommonArgs;
use crate::service::{EnrollmentDocument, bulk_operation, enrollments_path};

/// Enroll a device or a group; keys are generated unless keys or certificates are given
#[derive(Debug, Args)]
#[command(mut_arg("ca", |ca| ca.long("ca-file")))]
pub(super) struct CreateArgs {
    /// The registration id, or the group's id
    id: String,
    /// Enroll a group: all devices with a key derived from the group's, or with a certificate that chains to its CA
    #[arg(long)]
    group: bool,
    /// The device's certificate, or a group's root or intermediate; a second one is the secondary
    #[arg(long, value_name = "FILE", conflicts_with_all = ["primary_key", "secondary_key"])]
    certificate: Vec<PathBuf>,
    /// For a group: the name of a CA of the hub (`roost ca list`). A file path is treated as --ca-file
    #[arg(long = "ca", value_name = "NAME")]
    authority: Vec<String>,
    /// The CA that signs the certificate requests of the devices (`roost ca create`)
    #[arg(long, value_name = "NAME", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    issuing_ca: Option<String>,
    /// A key in base64, or a file with it
    #[arg(long, value_name = "KEY")]
    primary_key: Option<String>,
    /// The secondary key in base64, or a file with it
    #[arg(long, value_name = "KEY")]
    secondary_key: Option<String>,
    /// The device's id [default: the registration id]
    #[arg(long, value_name = "DEVICE", conflicts_with = "group")]
    device_id: Option<String>,
    /// The initial twin, JSON or a file: {"tags": {…}, "properties": {"desired": {…}}}
    #[arg(long, value_name = "JSON")]
    twin: Option<String>,
    /// The devices are IoT Edge gateways
    #[arg(long)]
    edge: bool,
    /// The hubs to choose from [default: this hub and all linked ones]
    #[arg(long, value_name = "A,B", value_delimiter = ',')]
    hubs: Vec<String>,
    /// The webhook that chooses the hub
    #[arg(long, value_name = "URL")]
    webhook: Option<String>,
    /// What happens when a device that registers again is allocated to another hub
    #[arg(long, value_enum, default_value_t = Reprovision::Migrate)]
    reprovision: Reprovision,
    #[command(flatten)]
    common: CommonArgs,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Reprovision {
    /// Move it with its twin and modules
    Migrate,
    /// Move it, and reset it to the initial twin
    Reset,
    /// Keep it in its current hub
    Never,
}

/// The value of `--twin`. Unlike the service API, it rejects unknown fields.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Twin {
    tags: Option<Map<String, Value>>,
    properties: Option<Properties>,
    desired: Option<Map<String, Value>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Properties {
    desired: Option<Map<String, Value>>,
}

impl CreateArgs {
    pub(super) async fn execute(mut self) -> anyhow::Result<()> {
        // In every other command --ca is the file of the CA to trust, so scripts also pass a path here.
        let is_path = |value: &String| value.contains('/') || Path::new(value).is_file();
        if let Some(index) = self.authority.iter().position(is_path) {
            let file = self.authority.remove(index);
            let has_credential = !self.authority.is_empty()
                || !self.certificate.is_empty()
                || self.primary_key.is_some();
            if self.group && !has_credential {
                eprintln!(
                    "note: --ca {file} is used to trust the hub, and the group gets keys; for a group with certificates, give --certificate FILE or --ca NAME"
                );
            }
            self.common.target.ca = Some(file.into());
        }
        let id = tidy(&self.id);
        let path = enrollments_path(self.group);
        let issuer = EnrollmentIssuer {
            certificate_authority_name: self.issuing_ca.clone(),
            ..EnrollmentIssuer::default()
        };
        let enrollment = self.document(id)?;
        let operation = bulk_operation(
            "create",
            self.group,
            &[&EnrollmentDocument { enrollment, issuer }],
        );
        let client = self.common.connect()?;
        let result: api::BulkEnrollmentResult = client
            .send_json(Method::POST, &[path], &operation)
            .await?
            .json()
            .await?;
        if let Some(error) = result.errors.first() {
            bail!("{}", one_line(&error.error_status));
        }
        let mut created: EnrollmentDocument = client.get(&[path, id], &[]).await?.json().await?;
        let attestation = client.attestation(path, id).await?;
        let key = attestation
            .symmetric_key
            .as_ref()
            .and_then(|keys| keys.primary_key.clone());
        created.enrollment.attestation = Some(attestation);
        self.common.report("created", id, &created)?;
        if !self.common.json {
            let status = client.provisioning().await?.status;
            outln!("host      {}", one_line(&status.host_name));
            outln!("id scope  {}", one_line(&status.id_scope));
            match key {
                Some(_) if self.group => {
                    outln!("key       `roost enrollment derive-key {id} ID` prints a device's key")
                }
                Some(key) => outln!("key       {}", one_line(&key)),
                None => {}
            }
        }
        Ok(())
    }

    fn document(&self, id: &str) -> anyhow::Result<api::Enrollment> {
        let id = Some(id.to_owned());
        Ok(api::Enrollment {
            registration_id: id.clone().filter(|_| !self.group),
            enrollment_group_id: id.filter(|_| self.group),
            device_id: self.device_id.clone(),
            attestation: Some(self.attestation()?),
            initial_twin: self.twin.as_deref().map(read_twin).transpose()?,
            capabilities: Some(api::EnrollmentCapabilities {
                iot_edge: Some(self.edge),
            }),
            iot_hubs: Some(self.hubs.iter().map(|hub| tidy(hub).to_owned()).collect()),
            custom_allocation_definition: self.webhook.clone().map(|url| api::CustomAllocation {
                webhook_url: Some(url),
                api_version: Some("2021-10-01".to_owned()),
            }),
            reprovision_policy: Some(api::ReprovisionPolicy {
                update_hub_assignment: Some(self.reprovision != Reprovision::Never),
                migrate_device_data: Some(self.reprovision == Reprovision::Migrate),
            }),
            ..api::Enrollment::default()
        })
    }

    fn attestation(&self) -> anyhow::Result<api::Attestation> {
        let files = &self.certificate;
        let names = &self.authority;
        ensure!(
            files.len() <= 2 && names.len() <= 2,
            "--certificate and --ca can be given twice at most"
        );
        let mut x509 = api::X509Attestation::default();
        if !names.is_empty() {
            ensure!(
                self.group,
                "--ca {} needs --group: a single device is enrolled with --certificate",
                names.join(" ")
            );
            let has_keys = self.primary_key.is_some() || self.secondary_key.is_some();
            ensure!(
                files.is_empty() && !has_keys,
                "give only one of --ca, --certificate and keys"
            );
            x509.ca_references = Some(api::CaReferences {
                primary: names.first().cloned(),
                secondary: names.get(1).cloned(),
            });
        } else if !files.is_empty() {
            let read = |index: usize| {
                files
                    .get(index)
                    .map(|file| read_certificate(file))
                    .transpose()
            };
            let pair = Some(api::CertificatePair {
                primary: read(0)?,
                secondary: read(1)?,
            });
            if self.group {
                x509.signing_certificates = pair
            } else {
                x509.client_certificates = pair
            }
        } else {
            let read = |option, value: &Option<String>| {
                value
                    .as_deref()
                    .map(|value| input::key(option, value).map(|key| key.to_base64()))
                    .transpose()
            };
            return Ok(api::Attestation {
                kind: Some("symmetricKey".to_owned()),
                symmetric_key: Some(api::SymmetricKeyAttestation {
                    primary_key: read("--primary-key", &self.primary_key)?,
                    secondary_key: read("--secondary-key", &self.secondary_key)?,
                }),
                x509: None,
            });
        }
        Ok(api::Attestation {
            kind: Some("x509".to_owned()),
            symmetric_key: None,
            x509: Some(x509),
        })
    }
}

/// Returns the first certificate of a file, which may also hold its chain and its private key. Those are not sent.
fn read_certificate(file: &Path) -> anyhow::Result<api::EnrolledCertificate> {
    let chain = certificates_from(&files::read_bytes(file)?);
    let chain =
        chain.with_context(|| format!("invalid --certificate {}", files::shown(file, "input")))?;
    let parsed: Vec<_> = chain
        .iter()
        .filter_map(|der| CertificateFacts::read(der).ok())
        .collect();
    for other in parsed.iter().skip(1) {
        let is_issuer = parsed
            .iter()
            .any(|child| child.issuer == other.subject && child.subject != other.subject);
        if !is_issuer {
            eprintln!(
                "warning: only the first certificate of {} is enrolled, not {:?}; give each in its own --certificate",
                files::shown(file, "input"),
                other.subject
            );
        }
    }
    Ok(api::EnrolledCertificate {
        certificate: chain.first().map(|der| STANDARD.encode(der)),
        info: None,
    })
}

fn read_twin(value: &str) -> anyhow::Result<api::InitialTwin> {
    let text = input::json("--twin", value)?;
    check_integers(text.get().as_bytes()).context("invalid --twin")?;
    let twin: Twin = serde_json::from_str(text.get()).context("invalid --twin")?;
    let nested = twin.properties.and_then(|properties| properties.desired);
    ensure!(
        nested.is_none() || twin.desired.is_none(),
        "invalid --twin: give only one of desired and properties.desired"
    );
    Ok(api::InitialTwin {
        tags: twin.tags,
        properties: Some(api::InitialProperties {
            desired: nested.or(twin.desired),
        }),
    })
}
