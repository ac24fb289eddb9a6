//! Members that a request may have besides those that its type reads.
//!
//! Back ends send documents back as they got them, and the request classes of SDKs have members that only answers
//! fill. Taken from the classes of the SDKs for C#, Java, Node, Python and Go, previews included, from the `az`
//! command's extension, IoT Explorer and the identity service of IoT Edge.

/// Members beside those that a type reads.
#[derive(Debug)]
pub(crate) struct ExtraMembers {
    /// Whatever their values are, they change nothing.
    pub(crate) passed_over: &'static [&'static [&'static str]],
    /// Members that belong further in, with the path to where.
    pub(crate) further_in: &'static [(&'static str, &'static str)],
}

/// The read-only members of a device or module.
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

/// The members of a twin that come from the registry.
const OF_A_TWIN: &[&str] = &[
    "authentication",
    "authenticationType",
    "capabilities",
    "connectionStatus",
    "deviceEtag",
    "deviceId",
    "deviceScope",
    "etag",
    "managedBy",
    "moduleId",
    "parentScopes",
    "status",
    "statusReason",
    "statusUpdateTime",
    "version",
    "x509Thumbprint",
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

static NOTHING: ExtraMembers = ExtraMembers {
    passed_over: &[],
    further_in: &[],
};

/// By the name of the type.
static ALL: [(&str, ExtraMembers); 8] = [
    (
        "DeviceRequest",
        ExtraMembers {
            passed_over: &[
                OF_AN_IDENTITY,
                &["etag", "managedBy", "moduleId", "properties", "tags"],
            ],
            further_in: CREDENTIALS,
        },
    ),
    (
        "ModuleRequest",
        ExtraMembers {
            passed_over: &[
                OF_AN_IDENTITY,
                &["capabilities", "deviceScope", "etag", "parentScopes"],
                &["status", "statusReason"],
            ],
            further_in: CREDENTIALS,
        },
    ),
    (
        "ImportRequest",
        ExtraMembers {
            passed_over: &[OF_AN_IDENTITY],
            further_in: CREDENTIALS,
        },
    ),
    (
        "TwinRequest",
        ExtraMembers {
            passed_over: &[OF_AN_IDENTITY, OF_A_TWIN],
            further_in: &[("desired", "properties.desired")],
        },
    ),
    (
        "TwinRequestProperties",
        ExtraMembers {
            passed_over: &[&["reported"]],
            further_in: &[],
        },
    ),
    (
        "MethodRequest",
        ExtraMembers {
            passed_over: &[&["status"]],
            further_in: &[],
        },
    ),
    (
        "PolicyRequest",
        ExtraMembers {
            passed_over: &[&["etag"]],
            further_in: &[],
        },
    ),
    (
        "CheckpointRequest",
        ExtraMembers {
            passed_over: &[&["consumerGroup", "offset", "partition", "updatedTimeUtc"]],
            further_in: &[],
        },
    ),
];

/// The extra members that an object of this type may have.
pub(crate) fn extra_members(type_name: &str) -> &'static ExtraMembers {
    let found = ALL.iter().find(|(name, _)| *name == type_name);
    found.map_or(&NOTHING, |(_, beside)| beside)
}
