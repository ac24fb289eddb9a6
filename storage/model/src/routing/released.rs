//! The released [`EndpointKind`], which cannot grow, and its conversions from and to its successor, `EndpointType`.

use serde::{Deserialize, Serialize};

use super::endpoint::{Endpoint, EndpointType};
use super::endpoint_lists::Endpoints;

macro_rules! endpoint_kinds {
    ($($kind:ident,)*) => {
        /// An endpoint kind, named after its list in the routing document.
        #[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "camelCase")]
        pub enum EndpointKind {
            $($kind,)*
        }

        impl EndpointType {
            /// Returns the kind that the released interfaces report for this type.
            pub fn to_released(self) -> EndpointKind {
                match self {
                    $(Self::$kind => EndpointKind::$kind,)*
                    Self::Alertmanager => EndpointKind::Http,
                }
            }

            /// Returns the type of an endpoint that a released interface has passed with `kind`.
            pub fn from_released(kind: EndpointKind, endpoint: &Endpoint) -> Self {
                endpoint.extended_type().unwrap_or(match kind {
                    $(EndpointKind::$kind => Self::$kind,)*
                })
            }
        }
    };
}

endpoint_kinds! {
    EventHubs,
    ServiceBusQueues,
    ServiceBusTopics,
    StorageContainers,
    Http,
    Kafka,
    Postgresql,
    Mqtt,
    Amqp,
    Nats,
    Influxdb,
    Objects,
}

impl EndpointKind {
    pub fn writes_files(self) -> bool {
        matches!(self, Self::StorageContainers | Self::Objects)
    }
}

impl Endpoints {
    /// Returns all endpoints. Those of the list `alertmanager` have the kind [`EndpointKind::Http`].
    pub fn iter(&self) -> impl Iterator<Item = (EndpointKind, &Endpoint)> {
        self.all().map(|(kind, item)| (kind.to_released(), item))
    }

    /// Looks up an endpoint by name, ignoring case.
    pub fn named(&self, name: &str) -> Option<(EndpointKind, &Endpoint)> {
        self.get(name)
            .map(|(kind, item)| (kind.to_released(), item))
    }
}
