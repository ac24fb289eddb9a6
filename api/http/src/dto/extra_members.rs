//! Per-type exceptions to a route's handling of unknown fields.

use super::ImportMode;

/// Rules for the fields that a type does not read.
#[derive(Debug)]
pub(crate) struct ExtraFields {
    /// Read-only fields, which even Roost's extension routes ignore, because clients send back the documents that they
    /// read.
    pub(crate) ignored: &'static [&'static str],
    /// Fields that belong in a nested object, each with its correct path.
    pub(crate) nested: &'static [(&'static str, &'static str)],
    /// The fields whose misspelling is refused even on IoT Hub's routes.
    pub(crate) critical: &'static [CriticalField],
}

/// An optional field that is dangerous to misspell, because its default may do the opposite of what the sender meant.
#[derive(Debug)]
pub(crate) struct CriticalField {
    pub(crate) name: &'static str,
    pub(crate) last_word: &'static str,
    pub(crate) is_value: fn(&str) -> bool,
}

/// The read-only fields of a device or module, from the classes of the SDKs for C#, Java, Node, Python and Go.
const READ_ONLY_IDENTITY_FIELDS: &[&str] = &[
    "attributes",
    "cloudToDeviceMessageCount",
    "configurations",
    "connectionState",
    "connectionStateUpdatedTime",
    "digital-twin-model-id",
    "generationId",
    "hub",
    "lastActivityTime",
    "lastMessageTime",
    "modelId",
    "onboardingStatus",
    "registrationId",
    "resourceMetadata",
    "securityScope",
    "shouldRequestCert",
    "statusUpdatedTime",
];

/// The correct paths of nested fields that users tend to put at the top level.
const NESTED_FIELD_PATHS: &[(&str, &str)] = &[
    ("symmetricKey", "authentication.symmetricKey"),
    ("primaryKey", "authentication.symmetricKey.primaryKey"),
    ("secondaryKey", "authentication.symmetricKey.secondaryKey"),
    ("x509Thumbprint", "authentication.x509Thumbprint"),
    (
        "primaryThumbprint",
        "authentication.x509Thumbprint.primaryThumbprint",
    ),
    (
        "secondaryThumbprint",
        "authentication.x509Thumbprint.secondaryThumbprint",
    ),
    ("iotEdge", "capabilities.iotEdge"),
    ("desired", "properties.desired"),
    ("reported", "properties.reported"),
];

const NO_EXCEPTIONS: ExtraFields = ExtraFields {
    ignored: &[],
    nested: &[],
    critical: &[],
};

/// Returns the rules for unknown fields of the named type.
pub(crate) fn extra_members(type_name: &str) -> &'static ExtraFields {
    match type_name {
        "ImportRequest" => &ExtraFields {
            ignored: READ_ONLY_IDENTITY_FIELDS,
            nested: NESTED_FIELD_PATHS,
            // If `importMode` is misspelt, a line that should delete a device creates one.
            critical: &[CriticalField {
                name: "importMode",
                last_word: "mode",
                is_value: |text| ImportMode::parse(text).is_ok(),
            }],
        },
        // If these fields are misspelt, a job changes all its devices at once.
        "JobRequest" => &ExtraFields {
            ignored: &["rolloutStatus"],
            nested: &[],
            critical: &[
                CriticalField {
                    name: "rollout",
                    last_word: "waves",
                    is_value: |_| true,
                },
                CriticalField {
                    name: "startTime",
                    last_word: "start",
                    is_value: |_| true,
                },
            ],
        },
        "ConfigurationRequest" => &ExtraFields {
            critical: &[CriticalField {
                name: "priority",
                last_word: "prio",
                is_value: |_| true,
            }],
            ..NO_EXCEPTIONS
        },
        // If this field is misspelt, an export contains every device's keys.
        "TransferJobRequest" => &ExtraFields {
            critical: &[CriticalField {
                name: "excludeKeysInExport",
                last_word: "excludeKeys",
                is_value: |_| true,
            }],
            ..NO_EXCEPTIONS
        },
        "PolicyRequest" => &ExtraFields {
            ignored: &["etag", "warnings"],
            ..NO_EXCEPTIONS
        },
        "CheckpointRequest" => &ExtraFields {
            ignored: &["consumerGroup", "offset", "partition", "updatedTimeUtc"],
            ..NO_EXCEPTIONS
        },
        _ => provisioning_fields(type_name),
    }
}

fn provisioning_fields(type_name: &str) -> &'static ExtraFields {
    match type_name {
        "Enrollment" => &ExtraFields {
            nested: &[
                ("id", "registrationId"),
                ("status", "provisioningStatus"),
                ("iotEdge", "capabilities.iotEdge"),
                ("tags", "initialTwin.tags"),
                ("properties", "initialTwin.properties"),
                ("desired", "initialTwin.properties.desired"),
                ("symmetricKey", "attestation.symmetricKey"),
                ("primaryKey", "attestation.symmetricKey.primaryKey"),
                ("secondaryKey", "attestation.symmetricKey.secondaryKey"),
                ("webhookUrl", "customAllocationDefinition.webhookUrl"),
            ],
            ..NO_EXCEPTIONS
        },
        "InitialTwin" => &ExtraFields {
            nested: &[("desired", "properties.desired")],
            ..NO_EXCEPTIONS
        },
        "CertificateInfo" => &ExtraFields {
            ignored: &["version"],
            ..NO_EXCEPTIONS
        },
        "ProvisioningChange" => &ExtraFields {
            ignored: &[
                "enrollmentGroups",
                "enrollments",
                "hostName",
                "linkedHubs",
                "registrations",
                "shadowedBy",
            ],
            ..NO_EXCEPTIONS
        },
        _ => &NO_EXCEPTIONS,
    }
}
