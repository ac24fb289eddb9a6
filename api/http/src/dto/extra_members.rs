//! The treatment of fields that a request's type does not read, where it is not the route's usual one.

use super::ImportMode;

/// Fields beside those that a type reads.
#[derive(Debug)]
pub(crate) struct ExtraMembers {
    /// Read-only fields of answers, which even Roost's own routes accept: people send back what they got.
    pub(crate) passed_over: &'static [&'static str],
    /// Fields that belong further in, with the path to where.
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
const OF_AN_IDENTITY: &[&str] = &[
    "attributes",
    "cloudToDeviceMessageCount",
    "configurations",
    "connectionState",
    "connectionStateUpdatedTime",
    "digital-twin-model-id",
    "generationId",
    "hub",
    "lastActivityTime",
    "modelId",
    "onboardingStatus",
    "registrationId",
    "resourceMetadata",
    "securityScope",
    "shouldRequestCert",
    "statusUpdatedTime",
];

/// Where the parts of credentials stand in an identity.
const CREDENTIALS: &[(&str, &str)] = &[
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

/// The extra fields of the type with this name.
pub(crate) fn extra_members(type_name: &str) -> &'static ExtraMembers {
    match type_name {
        "ImportRequest" => &ExtraMembers {
            passed_over: OF_AN_IDENTITY,
            further_in: CREDENTIALS,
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
        "PolicyUpdate" => &ExtraMembers {
            passed_over: &["etag"],
            ..NOTHING
        },
        "CheckpointRequest" => &ExtraMembers {
            passed_over: &["consumerGroup", "offset", "partition", "updatedTimeUtc"],
            ..NOTHING
        },
        _ => &NOTHING,
    }
}
