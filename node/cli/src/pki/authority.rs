//! The certificate authority of one cluster.

use std::path::{Path, PathBuf};
use std::time::Duration;

use rcgen::string::Ia5String;
use rcgen::{
    BasicConstraints, CertificateParams, CertificateRevocationListParams, CrlDistributionPoint,
    DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyIdMethod, KeyPair, KeyUsagePurpose,
    PKCS_RSA_SHA256, RevokedCertParams, SanType, SerialNumber,
};
use roost::files::{self, Access};
use roost_model::x509::{SubjectKey, certificates_from};
use time::OffsetDateTime;
use x509_parser::extensions::ParsedExtension;

use super::distribution_point::DistributionPoint;
use super::issued::{Issued, ServerName};
use super::key::{self, KeyKind};
use super::{PkiError, node_name};

/// The CA must outlive the cluster, because a new CA must be installed on every device.
const AUTHORITY_LIFETIME: Duration = Duration::from_secs(20 * 365 * 24 * 60 * 60);

/// Certificates are valid from a day before they are made, for devices whose clock is behind.
const CLOCK_SKEW: Duration = Duration::from_secs(24 * 60 * 60);

const CERTIFICATE_FILE: &str = "ca.pem";
const KEY_FILE: &str = "ca-key.pem";

/// Signs the certificates of one cluster.
#[derive(Debug)]
pub(crate) struct Authority {
    certificate: PathBuf,
    der: Vec<u8>,
    issuer: Issuer<'static, KeyPair>,
    /// The kind of key in the certificates that it issues.
    keys: KeyKind,
    /// The distribution point that its server certificates name, and the serial numbers in the list that they come with.
    revocation: Option<(DistributionPoint, Vec<Vec<u8>>)>,
}

impl Authority {
    /// Creates a CA called `name` in `folder`, with a key of this kind.
    ///
    /// # Errors
    /// A CA already exists, or the folder cannot be written.
    pub(crate) fn create(folder: &Path, name: &str, kind: KeyKind) -> Result<Self, PkiError> {
        Self::create_with(folder, name, kind, BasicConstraints::Constrained(0))
    }

    /// Creates a CA for the certificates of devices, which may have intermediates below it.
    ///
    /// # Errors
    /// As for [`Authority::create`].
    pub(crate) fn create_for_devices(
        folder: &Path,
        name: &str,
        kind: KeyKind,
    ) -> Result<Self, PkiError> {
        Self::create_with(folder, name, kind, BasicConstraints::Unconstrained)
    }

    fn create_with(
        folder: &Path,
        name: &str,
        kind: KeyKind,
        constraints: BasicConstraints,
    ) -> Result<Self, PkiError> {
        let certificate = folder.join(CERTIFICATE_FILE);
        let key_file = folder.join(KEY_FILE);
        for file in [&certificate, &key_file] {
            if file.exists() {
                return Err(PkiError::Exists(file.clone()));
            }
        }
        let key = kind.generate()?;
        let mut params = base_params(name, AUTHORITY_LIFETIME)?;
        params.is_ca = IsCa::Ca(constraints);
        params.key_usages = vec![
            KeyUsagePurpose::KeyCertSign,
            KeyUsagePurpose::CrlSign,
            KeyUsagePurpose::DigitalSignature,
        ];
        let signed = params.self_signed(&key)?;
        files::create_folder(folder)?;
        // Write the certificate last, so that its presence implies that the key exists.
        files::write(&key_file, &key.serialize_pem(), Access::Owner)?;
        files::write(&certificate, &signed.pem(), Access::Everyone)?;
        Ok(Self {
            certificate,
            der: signed.der().to_vec(),
            issuer: Issuer::new(params, key),
            keys: KeyKind::default(),
            revocation: None,
        })
    }

    /// Reads the CA in `folder`.
    ///
    /// # Errors
    /// The folder has no CA, or its files are damaged.
    pub(crate) fn load(folder: &Path) -> Result<Self, PkiError> {
        let certificate = folder.join(CERTIFICATE_FILE);
        if !certificate.is_file() {
            return Err(PkiError::Missing(folder.to_owned()));
        }
        Self::from_files(&certificate, &folder.join(KEY_FILE))
    }

    /// Loads a CA from a certificate and a key in PEM or DER, created by any tool.
    ///
    /// # Errors
    /// A file is unreadable or invalid, or the key does not match the certificate.
    pub(crate) fn from_files(certificate: &Path, key: &Path) -> Result<Self, PkiError> {
        let unusable = |reason: String| PkiError::Certificate {
            path: certificate.to_owned(),
            reason,
        };
        let chain = certificates_from(&files::read_bytes(certificate)?);
        let chain = chain.map_err(|error| unusable(error.to_string()))?;
        let pair = key::read(key)?;
        let matches_key = |der: &&Vec<u8>| {
            SubjectKey::read(der).is_ok_and(|subject| subject.bits == pair.public_key_raw())
        };
        let Some(matching) = chain.iter().find(matches_key) else {
            let key = key.display();
            return Err(unusable(format!("the key {key} does not belong to it")));
        };
        let issuer = Issuer::from_ca_cert_der(&matching.as_slice().into(), pair);
        Ok(Self {
            certificate: certificate.to_owned(),
            der: matching.clone(),
            issuer: issuer.map_err(|error| unusable(error.to_string()))?,
            keys: KeyKind::default(),
            revocation: None,
        })
    }

    /// Sets the kind of key for the certificates that this CA issues.
    pub(crate) fn with_keys(self, keys: KeyKind) -> Self {
        Self { keys, ..self }
    }

    /// Returns the default distribution point for a server with these names: at the first that is not a wildcard.
    /// Returns `None` if there is no such name, or if this CA may not sign revocation lists.
    pub(crate) fn distribution_point(&self, names: &[ServerName]) -> Option<DistributionPoint> {
        let usages = self.issuer.key_usages();
        if !usages.is_empty() && !usages.contains(&KeyUsagePurpose::CrlSign) {
            return None;
        }
        names
            .iter()
            .find_map(|name| DistributionPoint::at(name, &self.der))
    }

    /// Makes this CA's server certificates name `point`, if given, and appends to each a list of the `revoked` serial
    /// numbers, which the nodes serve there.
    pub(crate) fn with_revocation_list(
        self,
        point: Option<DistributionPoint>,
        revoked: Vec<Vec<u8>>,
    ) -> Self {
        let revocation = point.map(|point| (point, revoked));
        Self { revocation, ..self }
    }

    /// Loads the CA in `folder`, or creates one if there is none.
    ///
    /// # Errors
    /// As for [`Authority::load`] and [`Authority::create`].
    pub(crate) fn load_or_create(
        folder: &Path,
        name: &str,
        kind: KeyKind,
    ) -> Result<Self, PkiError> {
        if folder.join(CERTIFICATE_FILE).is_file() {
            return Self::load(folder);
        }
        // Either a creation was interrupted or the certificate was lost. In the second case the key is irreplaceable.
        let orphan = folder.join(KEY_FILE);
        let mut names =
            (1..=u16::MAX).map(|number| files::beside(&orphan, &format!(".old-{number}")));
        if orphan.is_file()
            && let Some(backup_path) = names.find(|name| !name.exists())
        {
            std::fs::rename(&orphan, &backup_path)
                .map_err(|error| files::FileError::new("rename", &orphan, error))?;
            eprintln!(
                "{CERTIFICATE_FILE} is missing: creating a new CA, and keeping the old key as {}",
                backup_path.display()
            );
        }
        Self::create(folder, name, kind)
    }

    /// Returns the PEM file that clients and nodes trust.
    pub(crate) fn certificate_file(&self) -> &Path {
        &self.certificate
    }

    /// Issues a certificate for the links of node `id` to the other nodes, in both directions.
    ///
    /// # Errors
    /// Signing fails.
    pub(crate) fn issue_node(&self, id: u64, lifetime: Duration) -> Result<Issued, PkiError> {
        let name = node_name(id);
        let mut params = base_params(&name, lifetime)?;
        params.subject_alt_names = vec![SanType::DnsName(dns_name(&name)?)];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        self.issue(params)
    }

    /// Issues a server certificate for `names`, which must not be empty. The first is the common name.
    ///
    /// # Errors
    /// A name is not valid in a certificate, or signing fails.
    pub(crate) fn issue_server(
        &self,
        names: &[ServerName],
        lifetime: Duration,
    ) -> Result<Issued, PkiError> {
        self.sign_server(server_params(names, lifetime)?, &self.keys.generate()?)
    }

    /// Like [`Authority::issue_server`], for an existing key.
    ///
    /// # Errors
    /// As for [`Authority::issue_server`]; the key cannot be read.
    pub(crate) fn issue_server_for(
        &self,
        key: &Path,
        names: &[ServerName],
        lifetime: Duration,
    ) -> Result<Issued, PkiError> {
        let mut params = server_params(names, lifetime)?;
        // The default serial number is derived from the key, but a CA must not reuse one (RFC 5280, 4.1.2.2).
        params.serial_number = Some(SerialNumber::from_slice(&rand::random::<[u8; 16]>()));
        self.sign_server(params, &key::read(key)?)
    }

    /// Issues a client certificate for a device, or for a proof of possession.
    ///
    /// # Errors
    /// Signing fails.
    pub(crate) fn issue_client(
        &self,
        common_name: &str,
        lifetime: Duration,
    ) -> Result<Issued, PkiError> {
        let mut params = base_params(common_name, lifetime)?;
        params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
        self.issue(params)
    }

    /// Signs a revocation list that takes effect now, and returns it as PEM.
    ///
    /// # Errors
    /// Signing fails.
    pub(crate) fn revocation_list(
        &self,
        number: u64,
        revoked: &[Vec<u8>],
        lifetime: Duration,
    ) -> Result<String, PkiError> {
        self.sign_list(number, revoked, OffsetDateTime::now_utc(), lifetime)
    }

    fn sign_list(
        &self,
        number: u64,
        revoked: &[Vec<u8>],
        start: OffsetDateTime,
        lifetime: Duration,
    ) -> Result<String, PkiError> {
        let entry = |serial: &Vec<u8>| RevokedCertParams {
            serial_number: SerialNumber::from_slice(serial),
            revocation_time: start,
            reason_code: None,
            invalidity_date: None,
        };
        let list = CertificateRevocationListParams {
            this_update: start,
            next_update: start + lifetime,
            crl_number: SerialNumber::from(number),
            issuing_distribution_point: None,
            revoked_certs: revoked.iter().map(entry).collect(),
            key_identifier_method: key_identifier(&self.der),
        };
        Ok(list.signed_by(&self.issuer)?.pem()?)
    }

    fn sign_server(
        &self,
        mut params: CertificateParams,
        key: &KeyPair,
    ) -> Result<Issued, PkiError> {
        let Some((point, revoked)) = &self.revocation else {
            return self.sign(params, key);
        };
        let uris = vec![point.as_str().to_owned()];
        params.crl_distribution_points = vec![CrlDistributionPoint { uris }];
        // The CA's key is not on the nodes, so they cannot renew the list. It must outlive every certificate, because
        // clients refuse a server whose list has expired. Numbering it by time needs no counter in the CA's folder.
        let start = params.not_before;
        let number = start.unix_timestamp().unsigned_abs();
        let list = self.sign_list(number, revoked, start, AUTHORITY_LIFETIME)?;
        let mut issued = self.sign(params, key)?;
        issued.certificate.push_str(&list);
        Ok(issued)
    }

    fn issue(&self, params: CertificateParams) -> Result<Issued, PkiError> {
        self.sign(params, &self.keys.generate()?)
    }

    fn sign(&self, mut params: CertificateParams, key: &KeyPair) -> Result<Issued, PkiError> {
        params.is_ca = IsCa::ExplicitNoCa;
        params.use_authority_key_identifier_extension = true;
        params.key_usages = usages(key);
        let certificate = params.signed_by(key, &self.issuer)?;
        Ok(Issued {
            certificate: certificate.pem(),
            key: key.serialize_pem(),
        })
    }
}

/// Creates a self-signed client certificate with a new key.
///
/// # Errors
/// The key cannot be generated.
pub(crate) fn self_signed(
    common_name: &str,
    lifetime: Duration,
    kind: KeyKind,
) -> Result<Issued, PkiError> {
    let key = kind.generate()?;
    let mut params = base_params(common_name, lifetime)?;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ClientAuth];
    params.key_usages = usages(&key);
    let certificate = params.self_signed(&key)?;
    Ok(Issued {
        certificate: certificate.pem(),
        key: key.serialize_pem(),
    })
}

/// Returns the key identifier in a CA's certificate, which its lists must repeat. Each tool derives it differently.
fn key_identifier(authority: &[u8]) -> KeyIdMethod {
    let Ok((_, certificate)) = x509_parser::parse_x509_certificate(authority) else {
        return KeyIdMethod::Sha256;
    };
    let mut extensions = certificate.extensions().iter();
    let identifier = extensions.find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::SubjectKeyIdentifier(identifier) => Some(identifier.0.to_vec()),
        _ => None,
    });
    identifier.map_or(KeyIdMethod::Sha256, KeyIdMethod::PreSpecified)
}

/// Returns the key usages. Old clients require key encipherment on RSA keys, although it is no longer used.
fn usages(key: &KeyPair) -> Vec<KeyUsagePurpose> {
    let mut usages = vec![KeyUsagePurpose::DigitalSignature];
    if key.algorithm() == &PKCS_RSA_SHA256 {
        usages.push(KeyUsagePurpose::KeyEncipherment);
    }
    usages
}

fn server_params(names: &[ServerName], lifetime: Duration) -> Result<CertificateParams, PkiError> {
    let Some(first) = names.first() else {
        return Err(PkiError::Name(String::new()));
    };
    let mut params = base_params(&first.to_string(), lifetime)?;
    // NetX Duo finds no DNS name that follows an address.
    let mut names = names.to_vec();
    names.sort_by_key(|name| matches!(name, ServerName::Address(_)));
    params.subject_alt_names = names
        .iter()
        .map(|name| match name {
            ServerName::Address(address) => Ok(SanType::IpAddress(*address)),
            ServerName::Dns(name) => Ok(SanType::DnsName(dns_name(name)?)),
        })
        .collect::<Result<_, PkiError>>()?;
    params.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    Ok(params)
}

fn base_params(name: &str, lifetime: Duration) -> Result<CertificateParams, PkiError> {
    let now = OffsetDateTime::now_utc();
    let mut params = CertificateParams::new(Vec::new())?;
    params.distinguished_name = rcgen::DistinguishedName::new();
    params
        .distinguished_name
        .push(DnType::OrganizationName, "Roost");
    params.distinguished_name.push(DnType::CommonName, name);
    params.not_before = now - CLOCK_SKEW;
    params.not_after = now + lifetime;
    Ok(params)
}

fn dns_name(name: &str) -> Result<Ia5String, PkiError> {
    Ia5String::try_from(name).map_err(|_| PkiError::Name(name.to_owned()))
}
