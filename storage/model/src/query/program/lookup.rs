//! Resolves paths to the parts of a twin.

use crate::query::ast::{Path, Source};

/// Where the value of a path comes from.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub enum Lookup {
    /// `tags` or a path below it.
    Tags(Vec<String>),
    /// `properties.desired` or a path below it.
    Desired(Vec<String>),
    /// `properties.reported` or a path below it.
    Reported(Vec<String>),
    /// A field of the identity.
    Field(RootField),
    /// A path that is always undefined.
    Nothing,
    /// `configurations` or a path below it.
    Configurations(Vec<String>),
    /// A path in a job's record, or a device's [`lastMessageTime`](Self::is_last_message_time).
    Record(Vec<String>),
}

macro_rules! root_fields {
    ($($(#[$doc:meta])* $variant:ident = $($path:literal)|+;)*) => {
        /// A top-level field of a twin, or a subfield of one.
        ///
        /// Source: IoT Hub service API, `Twin`; query language, device twin properties.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
        pub enum RootField {
            $($(#[$doc])* $variant,)*
        }

        impl RootField {
            pub const ALL: &[Self] = &[$(Self::$variant),*];

            /// Returns the field's path in queries, followed by any aliases.
            pub const fn paths(self) -> &'static [&'static str] {
                match self {
                    $(Self::$variant => &[$($path),+],)*
                }
            }
        }
    };
}

root_fields! {
    DeviceId = "deviceId";
    ModuleId = "moduleId";
    ETag = "etag";
    DeviceETag = "deviceEtag";
    Version = "version";
    Status = "status";
    StatusReason = "statusReason";
    StatusUpdateTime = "statusUpdateTime" | "statusUpdatedTime";
    ConnectionState = "connectionState";
    ConnectionStateUpdatedTime = "connectionStateUpdatedTime";
    LastActivityTime = "lastActivityTime";
    CloudToDeviceMessageCount = "cloudToDeviceMessageCount";
    AuthenticationType = "authenticationType";
    X509Thumbprint = "x509Thumbprint";
    PrimaryThumbprint = "x509Thumbprint.primaryThumbprint";
    SecondaryThumbprint = "x509Thumbprint.secondaryThumbprint";
    Capabilities = "capabilities";
    IotEdge = "capabilities.iotEdge";
    DeviceScope = "deviceScope";
    ParentScopes = "parentScopes";
    ModelId = "modelId";
    /// The object that contains the desired and reported properties.
    Properties = "properties";
}

impl Lookup {
    pub(crate) const LAST_MESSAGE_TIME: &'static str = "lastMessageTime";

    /// Returns whether the path is the top-level field `lastMessageTime`, which has no [`RootField`].
    pub fn is_last_message_time(&self) -> bool {
        matches!(self, Self::Record(names) if names == &[Self::LAST_MESSAGE_TIME])
    }

    pub(super) fn of(path: &Path, source: Source) -> Self {
        let names: Vec<&str> = path.names().iter().map(String::as_str).collect();
        let rest = |names: &[&str]| names.iter().map(|name| (*name).to_owned()).collect();
        match names.as_slice() {
            names if source == Source::Jobs && names != ["deviceId"] => Self::Record(rest(names)),
            names @ [Self::LAST_MESSAGE_TIME] => Self::Record(rest(names)),
            ["configurations", inner @ ..] => Self::Configurations(rest(inner)),
            ["tags", inner @ ..] => Self::Tags(rest(inner)),
            ["properties", "desired", inner @ ..] => Self::Desired(rest(inner)),
            ["properties", "reported", inner @ ..] => Self::Reported(rest(inner)),
            names => RootField::ALL
                .iter()
                .find(|field| {
                    let mut paths = field.paths().iter();
                    paths.any(|path| path.split('.').eq(names.iter().copied()))
                })
                .map_or(Self::Nothing, |field| Self::Field(*field)),
        }
    }

    /// Returns whether the path names a user-defined property, and so is undefined in a new twin. System fields such as
    /// `$version` are not properties.
    pub fn is_property(&self) -> bool {
        match self {
            Self::Tags(names) | Self::Desired(names) | Self::Reported(names) => {
                names.first().is_some_and(|name| !name.starts_with('$'))
            }
            Self::Field(_) | Self::Configurations(_) | Self::Record(_) => false,
            Self::Nothing => true,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lookup(text: &str) -> Lookup {
        Lookup::of(
            &Path::new(text.split('.').map(str::to_owned).collect()).unwrap(),
            Source::Devices,
        )
    }

    #[test]
    fn paths_lead_into_sections_or_to_fields_of_the_root() {
        let names = |names: &[&str]| {
            names
                .iter()
                .map(|&name| name.to_owned())
                .collect::<Vec<_>>()
        };
        assert_eq!(lookup("tags"), Lookup::Tags(names(&[])));
        assert_eq!(lookup("tags.a.b"), Lookup::Tags(names(&["a", "b"])));
        assert_eq!(
            lookup("properties.reported.$version"),
            Lookup::Reported(names(&["$version"]))
        );
        assert_eq!(lookup("deviceId"), Lookup::Field(RootField::DeviceId));
        assert_eq!(
            lookup("capabilities.iotEdge"),
            Lookup::Field(RootField::IotEdge)
        );
        assert_eq!(lookup("properties"), Lookup::Field(RootField::Properties));
    }

    #[test]
    fn lookups_are_case_sensitive_and_unknown_paths_are_undefined() {
        for text in ["deviceid", "Tags.a", "deviceId.x", "properties.other"] {
            assert_eq!(lookup(text), Lookup::Nothing, "{text}");
        }
    }
}
