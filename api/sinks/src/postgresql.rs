//! PostgreSQL and TimescaleDB: one statement for each batch, which skips existing rows.
//!
//! Statements are unnamed, so a pooler such as PgBouncer may run each in a different session.

mod error;
mod settings;
mod table;

use futures::future::{BoxFuture, poll_fn};
use roost_actors::sink::{Destination, Report, Sink, SinkError, Step, Verdict};
use roost_model::Timestamp;
use roost_model::routing::RoutedMessage;
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_postgres::Error;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::batching::BatchBisector;
use crate::dial::Dialer;
use crate::failure::transient;
use crate::metered::{Meter, Metered};
use crate::transport::Transport;
use crate::upgrade::Upgrade;
use error::{cause, failure, is_row_error, is_value_error, reason};
pub(crate) use settings::Settings;
use table::{BodyFormat, Table};

const BATCH_ROWS: usize = 5000;

struct Postgres {
    table: Table,
    bisector: BatchBisector,
    meter: Meter,
    upgrade: Upgrade,
    /// The error that closed the connection. The client's own error omits the cause.
    connection_error: watch::Receiver<Option<SinkError>>,
    /// The task that drives the connection. Dropping it closes the connection, even in the middle of a statement.
    _connection: JoinSet<()>,
}

impl Settings {
    pub(crate) fn transport(&self) -> Transport {
        Transport::single(&self.server, None)
    }

    /// Inserts no rows, which makes the server check the table, its columns and the right to insert.
    pub(crate) async fn probe(
        self,
        destination: &Destination,
        dialer: &Dialer,
        report: &mut Report,
    ) -> Result<(), SinkError> {
        let table = self.table.clone();
        let mut sink = Box::pin(self.open(destination, dialer, Upgrade::default())).await?;
        report.pass(Step::Login, "the server accepts the login");
        sink.send(&[], Timestamp(0)).await?;
        report.pass(Step::Target, format!("the table {table} has the columns"));
        report.pass(Step::Right, "the user may insert");
        let obstacles = sink
            .table
            .obstacles(true)
            .await
            .map_err(|error| sink.failure(&error))?;
        if let Some(names) = obstacles.names.filter(|_| !obstacles.is_readable) {
            report.warn(Step::Right, read_requirement(&sink.table, &names), &[]);
        }
        report.skip(
            Step::Message,
            "constraints and triggers apply only to a row",
        );
        Ok(())
    }

    pub(crate) async fn connect(
        self,
        destination: &Destination,
        dialer: &Dialer,
        upgrade: Upgrade,
    ) -> Result<Box<dyn Sink>, SinkError> {
        Ok(Box::new(self.open(destination, dialer, upgrade).await?))
    }

    async fn open(
        self,
        destination: &Destination,
        dialer: &Dialer,
        upgrade: Upgrade,
    ) -> Result<Postgres, SinkError> {
        let mut connector = MakeRustlsConnect::new(self.tls.config());
        let connector = MakeTlsConnect::<Metered<TcpStream>>::make_tls_connect(
            &mut connector,
            &self.server.host,
        );
        let meter = Meter::default();
        let stream = meter.attach(dialer.connect(&self.server).await?);
        let connected = self
            .config
            .connect_raw(stream, connector.map_err(transient)?)
            .await;
        let (client, mut connection) = connected.map_err(|error| failure(&error))?;
        let (error_sender, connection_error) = watch::channel(None);
        // Use `poll_message`, because awaiting the connection would log the server's notices.
        let drive = async move {
            while let Some(message) = poll_fn(|context| connection.poll_message(context)).await {
                if let Err(error) = message {
                    error_sender.send_replace(Some(failure(&error)));
                    return;
                }
            }
        };
        Ok(Postgres {
            table: Table::new(client, self.table, destination),
            bisector: BatchBisector::new(BATCH_ROWS),
            meter,
            upgrade,
            connection_error,
            _connection: JoinSet::from_iter([drive]),
        })
    }
}

impl Postgres {
    async fn store(&mut self, batch: &[RoutedMessage]) -> Result<Vec<Verdict>, SinkError> {
        let mut inserted = self.table.insert(batch, BodyFormat::AsJson).await;
        if batch.len() == 1 && inserted.as_ref().is_err_and(is_value_error) {
            // `jsonb` is stricter than JSON, for example about the size of numbers.
            inserted = self.table.insert(batch, BodyFormat::AsBytes).await;
        }
        let count = match inserted {
            Ok(count) => count,
            Err(error) if is_row_error(&error) => {
                let verdict = Verdict::Refused(reason(&error), cause(&error));
                return Ok(self.bisector.record_verdict(batch.len(), verdict));
            }
            Err(error) => return Err(self.failure(&error)),
        };
        let mut verdicts = self.bisector.record_verdict(batch.len(), Verdict::Accepted);
        let rows: usize = batch
            .iter()
            .map(|it| it.readings().map_or(1, <[_]>::len))
            .sum();
        if count < rows as u64 {
            self.mark_skipped(batch, &mut verdicts).await?;
        }
        Ok(verdicts)
    }

    /// Changes the verdicts of the messages whose rows were skipped although they are not duplicates.
    async fn mark_skipped(
        &self,
        batch: &[RoutedMessage],
        verdicts: &mut [Verdict],
    ) -> Result<(), SinkError> {
        let obstacles = self.table.obstacles(self.upgrade.is_finished()).await;
        let obstacles = obstacles.map_err(|error| self.failure(&error))?;
        let names = match &obstacles.names {
            Some(names) => names,
            // Even a serial column can conflict, if its sequence was reset.
            None if obstacles.is_readable => "a unique index",
            None => return Ok(()),
        };
        let stored = self.table.stored(batch).await.map_err(|error| {
            let mut failure = self.failure(&error);
            failure.reason += &format!("; {}", read_requirement(&self.table, names));
            failure
        })?;
        for (verdict, message) in verdicts.iter_mut().zip(batch) {
            if !stored.contains(&message.sequence) {
                *verdict = Verdict::Unfit(format!("{names} has skipped its row"));
            }
        }
        Ok(())
    }

    fn failure(&self, error: &Error) -> SinkError {
        let connection_error = self
            .connection_error
            .borrow()
            .clone()
            .filter(|_| error.is_closed());
        connection_error.unwrap_or_else(|| failure(error))
    }
}

fn read_requirement(table: &Table, obstacles: &str) -> String {
    let (last, others) = table.key_columns().1.split_last().unwrap_or((&"", &[]));
    format!(
        "{obstacles} can skip rows; to distinguish those from duplicates, the user needs \
         SELECT on {} and {last} of all rows",
        others.join(", ")
    )
}

impl Sink for Postgres {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, SinkError>> {
        self.meter.reset();
        Box::pin(self.store(self.bisector.batch(messages)))
    }
}
