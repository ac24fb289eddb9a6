//! Per-type exceptions to a route's handling of unknown fields.

use super::ImportMode;

/// Rules for the fields that a type does not read.
#[derive(Debug)]
pub(crate) struct ExtraMembers {
    /// Read-only fields, which even Roost's own routes ignore, because clients send back the documents that they read.
    pub(crate) passed_over: &'static [&'static str],
    /// Fields that belong in a nested object, each with its correct path.
    pub(crate) further_in: &'static [(&'static str, &'static str)],
    /// The fields whose misspelling is refused even on IoT Hub's routes.
    pub(crate) decisive: &'static [DecisiveField],
}

/// An optional field whose default does the opposite of what its sender may have meant.
#[derive(Debug)]
pub(crate) struct DecisiveField {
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

const NOTHING: ExtraMembers = ExtraMembers {
    passed_over: &[],
    further_in: &[],
    decisive: &[],
};

/// Returns the extra fields of the type with this name.
pub(crate) fn extra_members(type_name: &str) -> &'static ExtraMembers {
    match type_name {
        "ImportRequest" => &ExtraMembers {
            passed_over: READ_ONLY_IDENTITY_FIELDS,
            further_in: NESTED_FIELD_PATHS,
            // Without it, a line that should delete a device creates one.
            decisive: &[DecisiveField {
                name: "importMode",
                last_word: "mode",
                is_value: |text| ImportMode::parse(text).is_ok(),
            }],
        },
        // Without these, a job changes all its devices at once.
        "JobRequest" => &ExtraMembers {
            passed_over: &["rolloutStatus"],
            further_in: &[],
            decisive: &[
                DecisiveField {
                    name: "rollout",
                    last_word: "waves",
                    is_value: |_| true,
                },
                DecisiveField {
                    name: "startTime",
                    last_word: "start",
                    is_value: |_| true,
                },
            ],
        },
        "ConfigurationRequest" => &ExtraMembers {
            decisive: &[DecisiveField {
                name: "priority",
                last_word: "prio",
                is_value: |_| true,
            }],
            ..NOTHING
        },
        // Without it, an export has every device's keys.
        "TransferJobRequest" => &ExtraMembers {
            decisive: &[DecisiveField {
                name: "excludeKeysInExport",
                last_word: "excludeKeys",
                is_value: |_| true,
            }],
            ..NOTHING
        },
        "PolicyRequest" => &ExtraMembers {
            passed_over: &["etag"],
            ..NOTHING
        },
        "CheckpointRequest" => &ExtraMembers {
            passed_over: &["consumerGroup", "offset", "partition", "updatedTimeUtc"],
            ..NOTHING
        },
        _ => provisioning_members(type_name),
    }
}

fn provisioning_members(type_name: &str) -> &'static ExtraMembers {
    match type_name {
        "Enrollment" => &ExtraMembers {
            further_in: &[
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
            ..NOTHING
        },
        "InitialTwin" => &ExtraMembers {
            further_in: &[("desired", "properties.desired")],
            ..NOTHING
        },
        "CertificateInfo" => &ExtraMembers {
            passed_over: &["version"],
            ..NOTHING
        },
        "ProvisioningChange" => &ExtraMembers {
            passed_over: &[
                "enrollmentGroups",
                "enrollments",
                "hostName",
                "linkedHubs",
                "registrations",
                "shadowedBy",
            ],
            ..NOTHING
        },
        _ => &NOTHING,
    }
}
