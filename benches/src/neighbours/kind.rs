//! The requests that are measured. Each runs at the maximum size that the default limits allow, and at a tenth of it.

mod amqp;
mod certificates;
mod documents;
mod jobs;
mod jwt;
mod mqtt;
mod plain;
mod queries;
mod registry;
mod telemetry;
mod tunnel;

use clap::ValueEnum;
use tokio::task::block_in_place;

use super::fleet::Fleet;
use super::node::Node;
use super::request::{Request, Size};

/// Request kinds in measurement order. Only the first export runs with a tenth of the fleet.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub(crate) enum Kind {
    /// An export of all devices and twins.
    Export,
    /// An import of all devices and twins.
    Import,
    /// An import of invalid lines, ten for each device of the fleet.
    Faulty,
    /// A bulk call of 1 MiB, with 100 operations.
    Bulk,
    /// A change of a twin's tags and desired properties, of 40 KiB in all.
    Twin,
    /// An import of short changes to 1,000 twins of 40 KiB.
    Touch,
    /// A batch of 500 messages.
    Batch,
    /// A maximum-length query with four LIKE patterns, on strings of 4,000 characters.
    Like,
    /// Like `like`, with a `_` wildcard next to each character.
    LikeGaps,
    /// A maximum-length query with one IN list.
    In,
    /// A maximum-length query of comparisons, evaluated on every twin.
    Condition,
    /// A GROUP BY query with 10,000 groups.
    Groups,
    /// A query that sorts all twins by two keys.
    Order,
    /// A query for 10 columns, each with all properties of a maximum-size twin.
    Columns,
    /// A SUBSCRIBE with 100 long filters.
    Subscribe,
    /// A PUBLISH with as many properties as a topic holds.
    Publish,
    /// A device that reports 32 KiB of properties.
    Report,
    /// An AMQP message with 4,000 properties.
    Message,
    /// An AMQP connection of 1,000 devices.
    Gateway,
    /// An AMQP connection with 16,000 tokens of a policy, and as many links.
    Tokens,
    /// A gateway of 1,000 devices that renews its token 1,000 times.
    Renewal,
    /// 10,000 links that attach and detach while 20,000 deliveries are unsettled.
    Detach,
    /// A device with a chain of ten certificates.
    Certificates,
    /// A patch of a digital twin with 24,000 operations.
    DigitalTwin,
    /// A configuration of 1 MB, created and deleted.
    Configuration,
    /// A list of 30 such configurations.
    ConfigurationList,
    /// The configurations of a twin with 3,600 configured paths.
    Explain,
    /// An import job with 60 MB of configurations.
    ImportJob,
    /// A job that writes 32 KiB to a list of 10,000 devices, of which one exists.
    Job,
    /// A profile with five lists of 100 long templates.
    Profile,
    /// A plain SUBSCRIBE and UNSUBSCRIBE of 10,000 filters, 1 MiB each.
    Subscriptions,
    /// A page of 1,000 retained messages, 1 MB in all.
    Retained,
    /// 1,000 enrollments, created, listed and deleted in bulk.
    Enrollments,
    /// A file of 128 MiB, uploaded, downloaded and deleted.
    File,
    /// 64 MiB through a device stream.
    Tunnel,
    /// A new JWT of 16 KiB.
    Jwt,
    /// 1,000 reads of a twin with one JWT of 2 KB.
    JwtReads,
    /// Like `jwt-reads` with a SAS token, for comparison.
    SasReads,
}

impl Kind {
    /// Returns the name used in the report.
    pub(super) fn name(self) -> &'static str {
        match self {
            Self::Export => "export",
            Self::Import => "import",
            Self::Faulty => "import of faulty lines",
            Self::Bulk => "bulk call",
            Self::Twin => "twin over HTTPS",
            Self::Touch => "import into full twins",
            Self::Batch => "batch over HTTPS",
            Self::Like => "query, `LIKE`",
            Self::LikeGaps => "query, `LIKE` with `_`",
            Self::In => "query, `IN`",
            Self::Condition => "query, comparisons",
            Self::Groups => "query, groups",
            Self::Order => "query, in order",
            Self::Columns => "query, columns",
            Self::Subscribe => "SUBSCRIBE",
            Self::Publish => "PUBLISH",
            Self::Report => "twin over MQTT",
            Self::Message => "AMQP message",
            Self::Gateway => "devices on an AMQP connection",
            Self::Tokens => "tokens on an AMQP connection",
            Self::Renewal => "renewal of a gateway's token",
            Self::Detach => "detach beside unsettled deliveries",
            Self::Certificates => "chain of certificates",
            Self::DigitalTwin => "digital twin patch",
            Self::Configuration => "configuration",
            Self::ConfigurationList => "list of configurations",
            Self::Explain => "configurations of a twin",
            Self::ImportJob => "import job",
            Self::Job => "twin job",
            Self::Profile => "profile",
            Self::Subscriptions => "plain SUBSCRIBE",
            Self::Retained => "list of retained messages",
            Self::Enrollments => "enrollments",
            Self::File => "file",
            Self::Tunnel => "tunnel",
            Self::Jwt => "new JWT",
            Self::JwtReads => "reads with a cached JWT",
            Self::SasReads => "reads with a SAS token",
        }
    }

    /// Returns the fleet size that a request of this size needs.
    pub(super) fn fleet(self, size: Size) -> Size {
        match self {
            Self::Export => size,
            _ => Size::Full,
        }
    }

    /// Creates the request and the resources that it needs.
    ///
    /// # Errors
    /// A setup request fails.
    pub(super) async fn prepare(
        self,
        node: &Node,
        fleet: &Fleet,
        size: Size,
    ) -> anyhow::Result<Box<dyn Request>> {
        let request: Box<dyn Request> = match self {
            Self::Export => Box::new(registry::export(node)),
            Self::Import => Box::new(registry::import(node, fleet, size)),
            Self::Faulty => Box::new(registry::faulty(node, fleet, size)),
            Self::Bulk => Box::new(registry::bulk(node, size)),
            Self::Twin => Box::new(registry::twin(node, size).await?),
            Self::Touch => Box::new(registry::touch(node, size).await?),
            Self::Batch => Box::new(telemetry::batch(node, size).await?),
            Self::Like => Box::new(queries::like(node, size, "a")),
            Self::LikeGaps => Box::new(queries::like(node, size, "a_")),
            Self::In => Box::new(queries::list(node, size)),
            Self::Condition => Box::new(queries::condition(node, size)),
            Self::Groups => Box::new(queries::groups(node, size)),
            Self::Order => Box::new(queries::order(node, fleet, size)),
            Self::Columns => Box::new(queries::columns(node, size).await?),
            Self::Subscribe => Box::new(mqtt::subscribe(node, size).await?),
            Self::Publish => Box::new(telemetry::publish(node, size).await?),
            Self::Report => Box::new(mqtt::report(node, size).await?),
            Self::Message => Box::new(telemetry::message(node, size).await?),
            Self::Gateway => Box::new(amqp::gateway(node, size)),
            Self::Tokens => Box::new(amqp::tokens(node, size)),
            Self::Renewal => Box::new(block_in_place(|| amqp::renewal(node, size))?),
            Self::Detach => Box::new(block_in_place(|| amqp::detach(node, size))?),
            Self::Certificates => Box::new(certificates::connect(node, size).await?),
            Self::DigitalTwin => Box::new(documents::digital_twin(node, size).await?),
            Self::Configuration => Box::new(documents::configuration(node, size)),
            Self::ConfigurationList => Box::new(documents::configuration_list(node, size).await?),
            Self::Explain => Box::new(documents::explain(node, size).await?),
            Self::ImportJob => Box::new(jobs::import(node, size).await?),
            Self::Job => Box::new(jobs::twin(node, size).await?),
            Self::Profile => Box::new(plain::profile(node, size)),
            Self::Subscriptions => Box::new(plain::subscriptions(node, size).await?),
            Self::Retained => Box::new(plain::retained(node, size).await?),
            Self::Enrollments => Box::new(documents::enrollments(node, size)),
            Self::File => Box::new(documents::file(node, size)),
            Self::Tunnel => Box::new(tunnel::open(node, size).await?),
            Self::Jwt => Box::new(jwt::issuer(node, size).await?),
            Self::JwtReads => Box::new(jwt::jwt_reads(node, size).await?),
            Self::SasReads => Box::new(jwt::sas_reads(node, size).await?),
        };
        Ok(request)
    }
}
