use std::os::unix::fs::FileExt;
use std::path::Path;

use super::network::{Network, State, nodes, options};
use super::*;
use crate::{Ensured, Options, Pipe, ReadError, Verified};

/// Returns a body that runs `action` after its first chunk.
fn interrupted(bytes: &Bytes, action: impl FnOnce()) -> impl Stream<Item = io::Result<Bytes>> {
    let first = bytes.slice(..CHUNK_BYTES + 1);
    let second = bytes.slice(CHUNK_BYTES + 1..);
    let middle = stream::once(async move {
        action();
        Ok(Bytes::new())
    });
    body(&first).chain(middle).chain(body(&second))
}

fn flip_byte(path: &Path, offset: u64) {
    let file = std::fs::File::options()
        .read(true)
        .write(true)
        .open(path)
        .unwrap();
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset).unwrap();
    file.write_all_at(&[byte[0] ^ 1], offset).unwrap();
}

fn small_buffers() -> Options {
    Options {
        peer_buffer_bytes: 4 * CHUNK_BYTES,
        ..options()
    }
}

#[tokio::test]
async fn a_dead_or_stalled_replica_does_not_block_a_write_and_is_repaired() {
    for state in [State::Dead, State::Stalled] {
        let network = Network::with_options(small_buffers());
        let store = network.store(1);
        let bytes = data(1, 40 * CHUNK_BYTES);
        let body = interrupted(&bytes, || network.set(3, state));
        let (content, _) = store
            .put_whole(PARTITION, upload(2), body, expect(UNLIMITED, 1))
            .await
            .unwrap();
        let (listed, listed_bytes) = put_blocks(&store).await;

        network.set(3, State::Up);
        network.set(1, State::Dead);
        let third = network.store(3);
        assert!(!third.holds(PARTITION, content).await);
        assert_eq!(
            third.ensure(PARTITION, content).await.unwrap(),
            Ensured::Fetched(content.size)
        );
        assert_eq!(
            third.ensure(PARTITION, content).await.unwrap(),
            Ensured::WasHere
        );
        third.ensure(PARTITION, listed).await.unwrap();
        network.set(2, State::Dead);
        assert_reads(&third, content, &bytes).await;
        assert_reads(&third, listed, &listed_bytes).await;
    }
}

#[tokio::test]
async fn a_write_without_a_majority_reports_the_failed_nodes() {
    let network = Network::with_options(Options {
        peer_timeout: Duration::from_millis(200),
        ..small_buffers()
    });
    network.set(2, State::Dead);
    network.set(3, State::Stalled);
    for size in [10, 20 * CHUNK_BYTES] {
        let error = put_whole(&network.store(4), 1, &data(1, size))
            .await
            .unwrap_err();
        assert!(matches!(error, WriteError::NoMajority(_)), "{error}");
        assert!(
            error.to_string().contains("node 2: connection refused"),
            "{error}"
        );
        assert!(
            error.to_string().contains("it did not answer in time"),
            "{error}"
        );
    }
    let list = put_list(&network.store(4), &["a"]).await;
    assert!(matches!(
        list,
        Err(ListError::Write(WriteError::NoMajority(_)))
    ));
    network.set_voters(&[]);
    assert!(matches!(
        put_whole(&network.store(1), 1, &data(1, 1)).await,
        Err(WriteError::NoMajority(_))
    ));
}

#[tokio::test]
async fn a_move_needs_a_majority_of_both_sets() {
    let network = Network::new();
    let store = network.store(1);
    let bytes = data(1, 4 * CHUNK_BYTES);
    network.set_voters(&[&[1, 2, 3], &[3, 4, 5]]);
    network.set(4, State::Dead);
    network.set(5, State::Dead);
    assert!(matches!(
        put_whole(&store, 1, &bytes).await,
        Err(WriteError::NoMajority(_))
    ));

    network.set(4, State::Up);
    network.set_voters(&[&[1, 2]]);
    let body = interrupted(&bytes, || network.set_voters(&[&[3, 4, 5]]));
    let (content, _) = store
        .put_whole(PARTITION, upload(2), body, expect(UNLIMITED, 1))
        .await
        .unwrap();
    assert_eq!(
        store.holders(PARTITION, content).await,
        nodes(&[1, 2, 3, 4])
    );
}

#[tokio::test]
async fn a_read_fails_over_to_another_replica() {
    for state in [State::Dead, State::Stalled] {
        let network = Network::new();
        let (content, bytes) = put_blocks(&network.store(1)).await;
        network.wait_for_holders(content, &[1, 2, 3]).await;
        let stream = network
            .store(4)
            .read(PARTITION, content, 0..content.size)
            .await
            .unwrap();
        network.set(1, state);
        assert!(collect(stream).await.unwrap() == bytes);
    }
}

#[tokio::test]
async fn a_read_distinguishes_missing_from_unreachable_data() {
    let network = Network::new();
    let (content, _) = put_blocks(&network.store(1)).await;
    let unknown = FileContent {
        manifest: [0; 32],
        ..content
    };
    assert!(matches!(
        network.store(1).read(PARTITION, unknown, 0..1).await,
        Err(ReadError::Missing)
    ));
    assert!(matches!(
        network.store(1).ensure(PARTITION, unknown).await,
        Err(ReadError::Missing)
    ));

    let stream = network
        .store(4)
        .read(PARTITION, content, 0..content.size)
        .await
        .unwrap();
    (1..=3).for_each(|node| network.set(node, State::Dead));
    assert!(
        collect(stream).await.is_err(),
        "a short read must not look complete"
    );
    assert!(matches!(
        network.store(4).read(PARTITION, content, 0..1).await,
        Err(ReadError::Unavailable(_))
    ));
}

#[tokio::test]
async fn damage_is_never_served_and_repairs_itself() {
    let network = Network::new();
    let (content, bytes) = put_blocks(&network.store(1)).await;
    network.wait_for_holders(content, &[1, 2, 3]).await;
    // Node 4 asks node 1 first.
    for (reader, file, offset) in [
        (1, "-61.", 5 * CHUNK_BYTES as u64),
        (4, "-63.", 3),
        (1, ".manifest", 9),
    ] {
        let path = network.files(1, file).remove(0);
        let intact = std::fs::read(&path).unwrap();
        flip_byte(&path, offset);
        let is_repaired = async || {
            assert_reads(&network.store(reader), content, &bytes).await;
            std::fs::read(&path).is_ok_and(|now| now == intact)
                && network.files(1, ".damaged").is_empty()
        };
        eventually("the damaged copy is repaired", is_repaired).await;
    }
}

#[tokio::test]
async fn verify_discards_damaged_blocks() {
    let network = Network::new();
    let (content, _) = put_blocks(&network.store(1)).await;
    network.wait_for_holders(content, &[1, 2, 3]).await;
    let store = network.store(2);
    let verify = async || store.verify(PARTITION, content).await.unwrap();
    assert_eq!(verify().await, Verified::Intact);

    flip_byte(&network.files(2, "-61.")[0], 1000);
    let cut = std::fs::File::options()
        .write(true)
        .open(&network.files(2, "-63.")[0]);
    cut.unwrap().set_len(100).unwrap();
    assert_eq!(verify().await, Verified::Damaged);
    assert_eq!(verify().await, Verified::Incomplete);
    assert!(!store.holds(PARTITION, content).await);
    assert_eq!(
        store.ensure(PARTITION, content).await.unwrap(),
        Ensured::Fetched(content.size)
    );
    assert_eq!(verify().await, Verified::Intact);
}

#[tokio::test]
async fn a_restart_keeps_blocks_and_deletes_half_written_ones() {
    let network = Network::new();
    network.set_voters(&[&[1]]);
    let (content, bytes) = put_blocks(&network.store(1)).await;
    std::fs::write(network.folder(1).join("tmp/1-1"), "half").unwrap();
    network.restart(1);
    assert!(network.files(1, "tmp/").is_empty());
    assert_reads(&network.store(1), content, &bytes).await;
}

#[tokio::test]
async fn a_broken_pipe_fails_every_send() {
    let broken = futures::sink::unfold((), async |(), _| Err(io::Error::other("the link broke")));
    let mut pipe = Pipe::new(broken, stream::empty());
    for _ in 0..2 {
        assert!(pipe.sender.send(Bytes::new()).await.is_err());
    }
}

#[tokio::test]
async fn a_block_that_is_damaged_everywhere_is_rebuilt_from_its_intact_chunks() {
    let chunk = |index: u64| index * CHUNK_BYTES as u64 + 1000;
    for (offsets, is_recoverable) in [
        ([chunk(0), chunk(1), chunk(2)], true),
        ([3, chunk(1), chunk(1)], true),
        ([chunk(1); 3], false),
    ] {
        let network = Network::new();
        let bytes = data(1, 300_000);
        let content = put_whole(&network.store(1), 1, &bytes).await.unwrap();
        network.wait_for_holders(content, &[1, 2, 3]).await;
        for (node, offset) in (1..).zip(offsets) {
            flip_byte(&network.files(node, ".block")[0], offset);
        }
        let read = read_range(&network.store(1), content, 0..content.size).await;
        assert!(read.ok() == is_recoverable.then_some(bytes), "{offsets:?}");
        assert_eq!(
            network.store(1).take_failed_reads(PARTITION),
            [content.upload]
        );
    }
}
