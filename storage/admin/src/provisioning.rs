//! The documents of device provisioning. Those of enrollments and registrations have the fields of the Device
//! Provisioning Service, API version 2021-10-01.

mod attestation;
mod enrollment;
mod registration;
mod settings;

pub use attestation::{
    Attestation, CaReferences, CertificateInfo, CertificatePair, EnrolledCertificate,
    SymmetricKeyAttestation, X509Attestation,
};
pub use enrollment::{
    BulkEnrollmentError, BulkEnrollmentOperation, BulkEnrollmentResult, CustomAllocation,
    Enrollment, EnrollmentCapabilities, EnrollmentQuery, InitialProperties, InitialTwin,
    ReprovisionPolicy,
};
pub use registration::{
    RegistrationOperation, RegistrationPage, RegistrationRequest, RegistrationState,
};
pub use settings::{
    GroupAuthentication, LinkedHub, NewLink, ProvisioningChange, ProvisioningReport,
    ProvisioningStatus,
};
