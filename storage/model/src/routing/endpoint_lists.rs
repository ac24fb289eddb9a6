//! The endpoints of a routing document, in one list for each kind.

use bincode::de::{Decode, Decoder};
use bincode::enc::{Encode, Encoder};
use bincode::error::{DecodeError, EncodeError};
use serde::de::IgnoredAny;
use serde::{Deserialize, Deserializer, Serialize};

use super::endpoint::{Endpoint, EndpointType};
use super::lenient::null_as_default;
use crate::codec::Extension;

/// Begins the layout of level 8, in which the list `alertmanager` precedes the others. The earlier layout, which is
/// written while that list is empty, begins with the length of its first list.
const LEVEL_8_LAYOUT: u64 = u64::MAX;

macro_rules! endpoint_lists {
    ($($list:ident: $kind:ident,)*) => {
        /// The endpoints, by kind.
        #[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
        #[serde(rename_all = "camelCase", deny_unknown_fields, default)]
        pub struct Endpoints {
            $(#[serde(deserialize_with = "null_as_default")] $list: Vec<Endpoint>,)*
            #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "deserialize_alertmanagers")]
            alertmanager: Vec<Endpoint>,
            #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null_as_default")]
            mail: Vec<Endpoint>,
            #[serde(skip_serializing_if = "Vec::is_empty", deserialize_with = "null_as_default")]
            chat: Vec<Endpoint>,
            #[serde(rename = "cosmosDBSqlContainers", skip_serializing, deserialize_with = "reject_cosmos")]
            cosmos: (),
            #[serde(rename = "cosmosDBSqlCollections", skip_serializing, deserialize_with = "reject_cosmos")]
            cosmos_collections: (),
        }

        impl Endpoints {
            /// Returns all endpoints.
            pub fn all(&self) -> impl Iterator<Item = (EndpointType, &Endpoint)> {
                let lists = [
                    $((EndpointType::$kind, &self.$list),)*
                    (EndpointType::Alertmanager, &self.alertmanager),
                    (EndpointType::Mail, &self.mail),
                    (EndpointType::Chat, &self.chat),
                ];
                lists.into_iter().flat_map(|(kind, list)| list.iter().map(move |item| (kind, item)))
            }

            pub(super) fn all_mut(&mut self) -> impl Iterator<Item = (EndpointType, &mut Endpoint)> {
                let lists = [
                    $((EndpointType::$kind, &mut self.$list),)*
                    (EndpointType::Alertmanager, &mut self.alertmanager),
                    (EndpointType::Mail, &mut self.mail),
                    (EndpointType::Chat, &mut self.chat),
                ];
                lists.into_iter().flat_map(|(kind, list)| list.iter_mut().map(move |item| (kind, item)))
            }
        }

        impl Encode for Endpoints {
            fn encode<E: Encoder>(&self, encoder: &mut E) -> Result<(), EncodeError> {
                let since_level_11 = (self.mail.len() + self.chat.len() > 0).then_some((&self.mail, &self.chat));
                Extension(Vec::from_iter(since_level_11)).encode(encoder)?;
                if !self.alertmanager.is_empty() {
                    LEVEL_8_LAYOUT.encode(encoder)?;
                    self.alertmanager.encode(encoder)?;
                }
                $(self.$list.encode(encoder)?;)*
                Ok(())
            }
        }

        impl<Context> Decode<Context> for Endpoints {
            fn decode<D: Decoder<Context = Context>>(decoder: &mut D) -> Result<Self, DecodeError> {
                let (mail, chat) = Extension::decode(decoder)?.0.pop().unwrap_or_default();
                let (alertmanager, mut first_length) = match u64::decode(decoder)? {
                    LEVEL_8_LAYOUT => (decode_list(decoder, None)?, None),
                    length => (Vec::new(), Some(length)),
                };
                Ok(Self {
                    $($list: decode_list(decoder, first_length.take())?,)*
                    alertmanager: into_alertmanagers(alertmanager),
                    mail,
                    chat,
                    cosmos: (),
                    cosmos_collections: (),
                })
            }
        }
    };
}

endpoint_lists! {
    event_hubs: EventHubs,
    service_bus_queues: ServiceBusQueues,
    service_bus_topics: ServiceBusTopics,
    storage_containers: StorageContainers,
    http: Http,
    kafka: Kafka,
    postgresql: Postgresql,
    mqtt: Mqtt,
    amqp: Amqp,
    nats: Nats,
    influxdb: Influxdb,
    objects: Objects,
}

bincode::impl_borrow_decode!(Endpoints);

impl Endpoints {
    /// Looks up an endpoint by name, ignoring case.
    pub fn get(&self, name: &str) -> Option<(EndpointType, &Endpoint)> {
        self.all()
            .find(|(_, item)| item.name.eq_ignore_ascii_case(name))
    }
}

/// Decodes a list, or only its items if its `length` has been read already.
fn decode_list<D: Decoder>(
    decoder: &mut D,
    length: Option<u64>,
) -> Result<Vec<Endpoint>, DecodeError> {
    match length {
        Some(length) => (0..length).map(|_| Endpoint::decode(decoder)).collect(),
        None => Decode::decode(decoder),
    }
}

fn into_alertmanagers(list: Vec<Endpoint>) -> Vec<Endpoint> {
    list.into_iter().map(Endpoint::into_alertmanager).collect()
}

fn deserialize_alertmanagers<'de, D: Deserializer<'de>>(
    deserializer: D,
) -> Result<Vec<Endpoint>, D::Error> {
    null_as_default(deserializer).map(into_alertmanagers)
}

fn reject_cosmos<'de, D: Deserializer<'de>>(deserializer: D) -> Result<(), D::Error> {
    if null_as_default::<D, Vec<IgnoredAny>>(deserializer)?.is_empty() {
        Ok(())
    } else {
        Err(serde::de::Error::custom(
            "this hub cannot route to Cosmos DB",
        ))
    }
}
