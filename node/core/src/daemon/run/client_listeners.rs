//! The MQTT, AMQP, HTTPS and Kafka listeners, which are closed while the node is drained.
//!
//! Clients try their name's next address only if a connection is refused, so a drained node closes its ports instead of
//! refusing requests. Its connections end as they do when the node stops.

use std::sync::Arc;

use anyhow::Context;
use roost_cluster::{Cluster, ListenerState};
use roost_http::HttpState;
use tokio_util::sync::CancellationToken;

use crate::daemon::config::NodeConfig;

/// The open listeners, and what it takes to open them again.
pub(super) struct ClientListeners {
    settings: Settings,
    open: OpenListeners,
}

struct Settings {
    mqtt: roost_mqtt::MqttConfig,
    amqp: roost_amqp::AmqpConfig,
    https: roost_http::HttpConfig,
    kafka: roost_kafka::KafkaConfig,
    tls: Arc<rustls::ServerConfig>,
    cluster: Cluster,
    state: HttpState,
    shutdown: CancellationToken,
}

struct OpenListeners {
    mqtt: roost_mqtt::ServerHandle,
    amqp: roost_amqp::ServerHandle,
    https: roost_http::ServerHandle,
    kafka: roost_kafka::ServerHandle,
    close: CancellationToken,
}

impl ClientListeners {
    pub(super) fn start(
        config: &NodeConfig,
        cluster: &Cluster,
        tls: &Arc<rustls::ServerConfig>,
        state: HttpState,
        shutdown: &CancellationToken,
    ) -> anyhow::Result<Self> {
        let settings = Settings {
            mqtt: config.mqtt.clone(),
            amqp: config.amqp.clone(),
            tls: Arc::clone(tls),
            cluster: cluster.clone(),
            https: config.https.clone(),
            kafka: config.kafka.clone(),
            state,
            shutdown: shutdown.clone(),
        };
        let open = settings.open()?;
        Ok(Self { settings, open })
    }

    pub(super) fn mqtt(&self) -> &roost_mqtt::ServerHandle {
        &self.open.mqtt
    }

    pub(super) fn amqp(&self) -> &roost_amqp::ServerHandle {
        &self.open.amqp
    }

    pub(super) fn https(&self) -> &roost_http::ServerHandle {
        &self.open.https
    }

    pub(super) fn kafka(&self) -> &roost_kafka::ServerHandle {
        &self.open.kafka
    }

    /// Closes and reopens the listeners as the node is drained and resumed. Resolves when they have shut down with the
    /// node, or one has failed.
    pub(super) async fn run(self) -> anyhow::Result<()> {
        let Self { settings, mut open } = self;
        let mut drained = settings.cluster.drained();
        loop {
            let close = open.close.clone();
            let close_when_drained = async {
                if drained.wait_for(|is_drained| *is_drained).await.is_ok() {
                    settings.cluster.set_listener_state(ListenerState::Closing);
                    settings.cluster.move_addresses_away("it is drained").await;
                    close.cancel();
                }
                std::future::pending().await
            };
            tokio::select! {
                stopped = open.stopped() => stopped?,
                () = close_when_drained => {}
            }
            settings.cluster.set_listener_state(ListenerState::Closed);
            let resumed = async { drained.wait_for(|is_drained| !*is_drained).await.is_ok() };
            let has_resumed = tokio::select! {
                biased;
                () = settings.shutdown.cancelled() => false,
                has_resumed = resumed => has_resumed,
            };
            if !has_resumed {
                return Ok(());
            }
            open = settings.open()?;
            tracing::info!("listening for clients again");
        }
    }
}

impl Settings {
    fn open(&self) -> anyhow::Result<OpenListeners> {
        let close = self.shutdown.child_token();
        let mqtt = roost_mqtt::serve(
            self.mqtt.clone(),
            Arc::clone(&self.tls),
            self.state.edge.clone(),
            close.child_token(),
        )?;
        let amqp = roost_amqp::serve(
            self.amqp.clone(),
            Arc::clone(&self.tls),
            self.state.edge.clone(),
            close.child_token(),
        )?;
        let https = roost_http::serve(
            &self.https,
            &self.tls,
            self.state.clone(),
            close.child_token(),
        )?;
        let kafka = roost_kafka::serve(&self.kafka, &self.tls, &self.state.edge, &close)?;
        self.cluster.set_listener_state(ListenerState::Listening);
        Ok(OpenListeners {
            mqtt,
            amqp,
            https,
            kafka,
            close,
        })
    }
}

impl OpenListeners {
    async fn stopped(self) -> anyhow::Result<()> {
        let mqtt = async { self.mqtt.stopped().await.context("MQTT") };
        let amqp = async { self.amqp.stopped().await.context("AMQP") };
        let https = async { self.https.finished().await.context("HTTPS") };
        let kafka = async { self.kafka.stopped().await.context("Kafka") };
        tokio::try_join!(mqtt, amqp, https, kafka).map(drop)
    }
}
