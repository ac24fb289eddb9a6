use std::sync::atomic::{AtomicUsize, Ordering};

use futures::future::join_all;

use super::network::{Network, State, options};
use super::*;
use crate::Options;

/// Spawns a write that stalls after two and a half chunks.
fn spawn_stalled_client(
    store: &FileStore,
    number: u16,
) -> tokio::task::JoinHandle<Result<Block, WriteError>> {
    let store = store.clone();
    let body = body(&data(1, CHUNK_BYTES * 5 / 2)).chain(stream::pending());
    tokio::spawn(async move {
        store
            .stage_block(
                PARTITION,
                upload(number),
                id("a"),
                body,
                expect(UNLIMITED, 1),
            )
            .await
            .map(|(block, _)| block)
    })
}

#[tokio::test]
async fn max_bytes_bounds_a_body_and_the_blocks_of_an_upload() {
    let network = Network::new();
    network.set_voters(&[&[1]]);
    let put = async |name, seed, size| match put_block(
        &network.store(2),
        name,
        &data(seed, size),
        expect(1000, seed),
    )
    .await
    {
        Ok(_) => true,
        Err(WriteError::TooLarge { max_bytes: 1000 }) => false,
        Err(other) => panic!("{other}"),
    };
    assert!(!put("a", 1, 1001).await);
    assert!(put("a", 1, 600).await);
    assert!(put("b", 2, 400).await);
    assert!(!put("c", 3, 1).await);
    for _ in 0..5 {
        assert!(
            put("a", 1, 600).await,
            "the same block again takes no more room"
        );
    }
    network.restart(1);
    assert!(!put("c", 3, 1).await, "the sum is read from the disk");

    put_list(&network.store(2), &["a", "b"]).await.unwrap();
    assert!(put("c", 4, 1000).await, "the next version counts from zero");
    assert!(
        !put("c", 5, 1).await,
        "all versions together take at most twice the limit"
    );
}

#[tokio::test]
async fn a_full_disk_is_distinguished_from_an_unreachable_node() {
    let network = Network::new();
    let full = Options {
        min_free_bytes: u64::MAX,
        ..options()
    };
    let bytes = data(1, 30 * CHUNK_BYTES);
    network.restart_with(3, full.clone());
    let content = put_whole(&network.store(3), 1, &bytes).await.unwrap();
    assert!(matches!(
        network.store(3).ensure(PARTITION, content).await,
        Err(crate::ReadError::DiskFull)
    ));

    network.restart_with(2, full);
    let result = put_whole(&network.store(1), 2, &bytes).await;
    assert!(
        matches!(result, Err(WriteError::DiskFull { .. })),
        "{result:?}"
    );
    assert_reads(&network.store(3), content, &bytes).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stalled_clients_do_not_block_a_thousand_concurrent_uploads() {
    let network = Network::with_options(Options {
        max_writes: 100,
        peer_buffer_bytes: 4 * CHUNK_BYTES,
        sync: false,
        ..options()
    });
    let store = network.store(1);
    let stalled: Vec<_> = (2000..2040)
        .map(|number| spawn_stalled_client(&store, number))
        .collect();
    eventually("the stalled writes have started", async || {
        network.files(1, "tmp/").len() >= 20
    })
    .await;

    let uploads = (0..1000).map(|number| {
        let store = store.clone();
        tokio::spawn(async move {
            let bytes = data(number.into(), 1000);
            assert_reads(
                &store,
                put_whole(&store, number, &bytes).await.unwrap(),
                &bytes,
            )
            .await;
        })
    });
    join_all(uploads).await.into_iter().for_each(Result::unwrap);
    assert!(stalled.iter().all(|client| !client.is_finished()));
    let open_files = std::fs::read_dir("/proc/self/fd").unwrap().flatten();
    let held = open_files.flat_map(|entry| std::fs::read_link(entry.path()));
    assert!(
        held.filter(|path| path.starts_with(network.folder(1)))
            .count()
            <= 16
    );
}

#[tokio::test]
async fn a_silent_client_times_out() {
    let network = Network::with_options(Options {
        body_timeout: Duration::from_millis(50),
        ..options()
    });
    let silent = spawn_stalled_client(&network.store(1), 1).await.unwrap();
    assert!(
        matches!(silent, Err(WriteError::Body(error)) if error.kind() == io::ErrorKind::TimedOut)
    );
}

#[tokio::test]
async fn a_write_that_waits_too_long_is_refused_as_busy() {
    let network = Network::with_options(Options {
        max_writes: 1,
        queue_timeout: Duration::from_millis(50),
        ..options()
    });
    let store = network.store(1);
    let stalled = spawn_stalled_client(&store, 1);
    eventually("the first write has started", async || {
        !network.files(1, "tmp/").is_empty()
    })
    .await;
    assert!(matches!(
        put_whole(&store, 2, &data(1, 1)).await,
        Err(WriteError::Busy)
    ));
    stalled.abort();
    assert!(stalled.await.is_err());
    put_whole(&store, 2, &data(1, 1)).await.unwrap();
}

#[tokio::test]
async fn a_body_is_read_no_faster_than_the_majority_writes() {
    let limits = Options {
        peer_buffer_bytes: 5 * CHUNK_BYTES,
        queue_timeout: Duration::from_millis(200),
        ..options()
    };
    let network = Network::with_options(limits);
    network.set(2, State::Stalled);
    network.set(3, State::Stalled);
    let chunks_read = AtomicUsize::new(0);
    let chunk = data(1, CHUNK_BYTES);
    let endless = stream::repeat_with(|| {
        chunks_read.fetch_add(1, Ordering::Relaxed);
        Ok(chunk.clone())
    });
    let put = network
        .store(1)
        .put_whole(PARTITION, upload(1), endless, expect(UNLIMITED, 1))
        .await;
    assert!(matches!(put, Err(WriteError::Busy)));
    assert_eq!(chunks_read.into_inner(), 5);
}
