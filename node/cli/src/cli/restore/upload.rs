//! `roost restore --cluster`: decrypts a backup and streams it to a node, which restores it.

use std::io::{self, BufWriter, Write};

use anyhow::Context as _;
use bytes::Bytes;
use reqwest::Body;
use roost::backup::{InputArgs, adjust};
use roost::output::{Paint, one_line, outln};
use roost_http::{RestoreOptions, RestoredHub};
use tokio::sync::mpsc;

use crate::service::ServiceClient;

const CHUNK_BYTES: usize = 256 << 10;
const READ_AHEAD: usize = 4;

pub(super) async fn restore(
    client: &ServiceClient,
    input: InputArgs,
    options: RestoreOptions,
) -> anyhow::Result<()> {
    // A streamed body cannot be sent again, so first find a node that is still reachable after the replay.
    client.get(&["admin", "addresses"], &[]).await?;
    let (chunks, mut body) = mpsc::channel(READ_AHEAD);
    let weak_sender = chunks.downgrade();
    let reader = tokio::task::spawn_blocking(move || {
        let mut copy = BufWriter::with_capacity(CHUNK_BYTES, BodyWriter(chunks));
        let read = input.read_and_copy(&mut copy, |_| Ok(()));
        let read = read.and_then(|backup| Ok(copy.flush().map(|()| backup)?));
        // Prefer a local read error to the node's error, since the node only sees a truncated backup.
        let is_local_error = read.is_err()
            && weak_sender
                .upgrade()
                .is_some_and(|chunks| !chunks.is_closed());
        (read, is_local_error)
    });
    let body = futures::stream::poll_fn(move |context| {
        body.poll_recv(context)
            .map(|chunk| chunk.map(Ok::<_, io::Error>))
    });
    let query = query(&options);
    let query = Vec::from_iter(query.iter().map(|(name, value)| (*name, value.as_str())));
    let response = client
        .upload(&["admin", "restore"], &query, Body::wrap_stream(body))
        .await;
    let (read, is_local_error) = reader.await?;
    let failed = "the hub was not restored";
    let (mut backup, response) = match (read, response) {
        (Err(error), _) if is_local_error => return Err(error.context(failed)),
        (read, response) => {
            let response = response.context(
                "the restore was not confirmed; `roost hub list` shows whether the hub exists",
            )?;
            (read?, response)
        }
    };
    let restored: RestoredHub = response
        .json()
        .await
        .context("the hub was restored, but the response was truncated")?;
    adjust(&mut backup.hub, &options);
    outln!(
        "{} into the cluster\n{backup}",
        Paint::stdout().good("restored")
    );
    for warning in &restored.warnings {
        outln!("{}", Paint::stdout().bad(one_line(warning)));
    }
    outln!(
        "`roost cluster status --wait` ends when all nodes have their replicas. Keys are those of the backup:\n\
         repeat any key rotation made since."
    );
    Ok(())
}

fn query(options: &RestoreOptions) -> Vec<(&'static str, String)> {
    let flags = [
        ("homes", options.homes),
        ("addresses", options.addresses),
        ("pauseRoutes", options.pause_routes),
    ];
    let mut query = Vec::from(flags.map(|(name, is_set)| (name, is_set.to_string())));
    query.extend(options.name.iter().map(|name| ("name", name.to_string())));
    if !options.nodes.is_empty() {
        let ids = Vec::from_iter(options.nodes.iter().map(ToString::to_string));
        query.push(("nodes", ids.join(",")));
    }
    query
}

/// A blocking writer of the request body.
struct BodyWriter(mpsc::Sender<Bytes>);

impl Write for BodyWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let sent = self.0.blocking_send(Bytes::copy_from_slice(bytes));
        sent.map(|()| bytes.len())
            .map_err(|_| io::ErrorKind::BrokenPipe.into())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
