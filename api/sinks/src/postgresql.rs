//! PostgreSQL and TimescaleDB: one statement for each batch, which skips existing rows.
//!
//! Statements are unnamed, so a pooler such as PgBouncer may run each in a different session.

mod error;
mod settings;
mod table;

use futures::future::{BoxFuture, poll_fn};
use roost_actors::sink::{Destination, Sink, Verdict};
use roost_model::Timestamp;
use roost_model::routing::{Failure, RoutedMessage};
use tokio::net::TcpStream;
use tokio::sync::watch;
use tokio::task::JoinSet;
use tokio_postgres::Error;
use tokio_postgres::tls::MakeTlsConnect;
use tokio_postgres_rustls::MakeRustlsConnect;

use crate::batching::Halving;
use crate::dial::Dialer;
use crate::failure::transient;
use crate::metered::{Meter, Metered};
use error::{failure, is_about_a_row, is_about_a_value, reason};
pub(crate) use settings::Settings;
use table::{Bodies, Table};

const BATCH_ROWS: usize = 5000;

struct Postgres {
    table: Table,
    batches: Halving,
    meter: Meter,
    /// Why the connection has ended; the client only says that it has.
    ended: watch::Receiver<Option<Failure>>,
    /// Dropping it closes the connection, even in the middle of a statement.
    _connection: JoinSet<()>,
}

impl Settings {
    pub(crate) async fn connect(
        self,
        to: &Destination,
        dialer: &Dialer,
    ) -> Result<Box<dyn Sink>, Failure> {
        let mut secure = MakeRustlsConnect::new(self.tls.config());
        let secure =
            MakeTlsConnect::<Metered<TcpStream>>::make_tls_connect(&mut secure, &self.server.host);
        let meter = Meter::default();
        let stream = meter.attach(dialer.connect(&self.server).await?);
        let connected = self
            .config
            .connect_raw(stream, secure.map_err(transient)?)
            .await;
        let (client, mut connection) = connected.map_err(|error| failure(&error))?;
        let (end, ended) = watch::channel(None);
        // Polled by message, because the connection as a future logs the server's notices.
        let drive = async move {
            while let Some(message) = poll_fn(|context| connection.poll_message(context)).await {
                if let Err(error) = message {
                    end.send_replace(Some(failure(&error)));
                    return;
                }
            }
        };
        Ok(Box::new(Postgres {
            table: Table::new(client, self.table, to),
            batches: Halving::new(BATCH_ROWS),
            meter,
            ended,
            _connection: JoinSet::from_iter([drive]),
        }))
    }
}

impl Postgres {
    async fn store(&mut self, batch: &[RoutedMessage]) -> Result<Vec<Verdict>, Failure> {
        let mut inserted = self.table.insert(batch, Bodies::AsJson).await;
        if batch.len() == 1 && inserted.as_ref().is_err_and(is_about_a_value) {
            // `jsonb` is stricter than JSON, for example about the size of numbers.
            inserted = self.table.insert(batch, Bodies::AsBytes).await;
        }
        let count = match inserted {
            Ok(count) => count,
            Err(error) if is_about_a_row(&error) => {
                return Ok(self
                    .batches
                    .settle(batch.len(), Verdict::Refused(reason(&error))));
            }
            Err(error) => return Err(self.failure(&error)),
        };
        let mut verdicts = self.batches.settle(batch.len(), Verdict::Accepted);
        if count < batch.len() as u64
            && let Some(index) = self
                .table
                .other_unique_index()
                .await
                .map_err(|error| self.failure(&error))?
        {
            let stored = self.table.stored(batch).await.map_err(|error| {
                let mut failure = self.failure(&error);
                failure.reason += &format!(
                    "; the index {index} may have passed over rows, and to tell them from repeats the user needs \
                     SELECT on hub, partition, sequence and enqueued_at"
                );
                failure
            })?;
            for (verdict, message) in verdicts.iter_mut().zip(batch) {
                if !stored.contains(&message.sequence) {
                    *verdict = Verdict::Unfit(format!(
                        "another row has its key in the unique index {index}"
                    ));
                }
            }
        }
        Ok(verdicts)
    }

    fn failure(&self, error: &Error) -> Failure {
        let ended = self.ended.borrow().clone().filter(|_| error.is_closed());
        ended.unwrap_or_else(|| failure(error))
    }
}

impl Sink for Postgres {
    fn send<'a>(
        &'a mut self,
        messages: &'a [RoutedMessage],
        _: Timestamp,
    ) -> BoxFuture<'a, Result<Vec<Verdict>, Failure>> {
        self.meter.reset();
        Box::pin(self.store(self.batches.batch(messages)))
    }
}
