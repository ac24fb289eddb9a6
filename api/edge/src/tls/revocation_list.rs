//! The revocation list that accompanies a server certificate in its PEM file.

use bytes::Bytes;
use roost_model::Timestamp;
use roost_model::x509::crl_from;
use x509_parser::certificate::X509Certificate;
use x509_parser::extensions::{DistributionPointName, ParsedExtension};
use x509_parser::prelude::{FromDer as _, GeneralName};
use x509_parser::revocation_list::CertificateRevocationList;
use x509_parser::time::ASN1Time;

/// The list of a certificate's issuer, and where clients look for it.
#[derive(Debug)]
pub(super) struct RevocationList {
    /// The path of the certificate's distribution point.
    pub(super) path: String,
    pub(super) der: Bytes,
    pub(super) this_update: Timestamp,
    pub(super) next_update: Option<Timestamp>,
}

impl RevocationList {
    /// Returns the list in `file`, if it is that of the certificate's issuer and the certificate names an `http://`
    /// distribution point.
    pub(super) fn read(certificate: &X509Certificate<'_>, file: &[u8]) -> Option<RevocationList> {
        let path = distribution_path(certificate)?.to_owned();
        let der = Bytes::from(crl_from(file).ok()?);
        let (_, list) = CertificateRevocationList::from_der(&der).ok()?;
        (list.issuer().as_raw() == certificate.issuer().as_raw()).then(|| RevocationList {
            path,
            der: der.clone(),
            this_update: timestamp(list.last_update()),
            next_update: list.next_update().map(timestamp),
        })
    }
}

/// Returns the path of the first `http://` distribution point (RFC 5280 §4.2.1.13).
fn distribution_path<'a>(certificate: &X509Certificate<'a>) -> Option<&'a str> {
    let mut extensions = certificate.extensions().iter();
    let points = extensions.find_map(|extension| match extension.parsed_extension() {
        ParsedExtension::CRLDistributionPoints(points) => Some(&points.points),
        _ => None,
    })?;
    let names = points
        .iter()
        .filter_map(|point| match &point.distribution_point {
            Some(DistributionPointName::FullName(names)) => Some(names),
            _ => None,
        });
    let address = names.flatten().find_map(|name| match *name {
        GeneralName::URI(url) => url.strip_prefix("http://"),
        _ => None,
    })?;
    Some(address.find('/').map_or("/", |start| &address[start..]))
}

fn timestamp(time: ASN1Time) -> Timestamp {
    let seconds = u64::try_from(time.timestamp()).unwrap_or_default();
    Timestamp(seconds.saturating_mul(1000))
}
