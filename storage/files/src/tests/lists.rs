use roost_model::file::StagedUploads;

use super::network::{Network, State};
use super::*;
use crate::MAX_LIST_BLOCKS;

#[tokio::test]
async fn overwriting_a_block_leaves_committed_content_unchanged() {
    let network = Network::new();
    let store = network.store(4);
    let put = async |name, text: &'static str, stamp| {
        put_block(&store, name, &text.into(), expect(UNLIMITED, stamp))
            .await
            .unwrap();
    };
    put("a", "old ", 1).await;
    put("b", "tail", 2).await;
    let first = put_list(&store, &["a", "b"]).await.unwrap();

    put("a", "new ", 3).await;
    let entries = [
        ListEntry::Committed(id("a")),
        ListEntry::Uncommitted(id("a")),
        ListEntry::Latest(id("b")),
    ];
    let sources = BlockSources {
        committed: Some(first),
        ..BlockSources::default()
    };
    let second = store
        .put_list_from(PARTITION, upload(1), &entries, &sources, UNLIMITED)
        .await;
    assert_reads(&store, second.unwrap(), b"old new tail").await;
    assert_reads(&store, first, b"old tail").await;

    put("a", "old ", 5).await;
    put("a", "old ", 2).await;
    assert_eq!(
        put_list(&store, &["a", "b"]).await.unwrap(),
        first,
        "a late copy keeps the newer stamp"
    );
}

#[tokio::test]
async fn the_newest_block_wins_although_one_of_the_majority_missed_it() {
    let network = Network::new();
    let store = network.store(4);
    network.set(1, State::Dead);
    put_block(&store, "a", &"old".into(), expect(UNLIMITED, 1))
        .await
        .unwrap();
    network.set(1, State::Up);
    network.set(3, State::Dead);
    put_block(&store, "a", &"new".into(), expect(UNLIMITED, 2))
        .await
        .unwrap();
    network.set(3, State::Up);
    network.set(2, State::Dead);

    let content = put_list(&store, &["a"]).await.unwrap();
    network.set(1, State::Dead);
    assert_reads(&network.store(3), content, b"new").await;
}

#[tokio::test]
async fn a_block_list_with_unknown_blocks_or_over_the_size_limit_is_rejected() {
    let network = Network::new();
    let store = network.store(1);
    put_block(&store, "a", &data(1, 600), expect(1000, 1))
        .await
        .unwrap();
    let list = async |entries: &[ListEntry]| {
        store
            .put_list_from(
                PARTITION,
                upload(1),
                entries,
                &BlockSources::default(),
                1000,
            )
            .await
    };
    let latest = ListEntry::Latest(id("a"));

    let unknown = list(&[latest.clone(), ListEntry::Latest(id("b"))]).await;
    assert!(matches!(unknown, Err(ListError::UnknownBlock(block)) if block == id("b")));
    let never_committed = list(&[ListEntry::Committed(id("a"))]).await;
    assert!(matches!(never_committed, Err(ListError::UnknownBlock(_))));
    let twice = list(&[latest.clone(), latest.clone()]).await;
    assert!(matches!(
        twice,
        Err(ListError::Write(WriteError::TooLarge { max_bytes: 1000 }))
    ));
    let long = list(&vec![latest; MAX_LIST_BLOCKS + 1]).await;
    assert!(matches!(long, Err(ListError::TooLong(50_001))));
}

#[tokio::test]
async fn the_longest_list_with_the_longest_ids_is_stored_and_exported() {
    let network = Network::new();
    let name = "n".repeat(64);
    put_block(
        &network.store(1),
        &name,
        &data(1, 70_000),
        expect(UNLIMITED, 1),
    )
    .await
    .unwrap();
    let content = put_list(&network.store(1), &vec![name.as_str(); MAX_LIST_BLOCKS])
        .await
        .unwrap();
    assert_eq!(content.size, 3_500_000_000);
    let tail = read_range(
        &network.store(4),
        content,
        content.size - 70_000..content.size,
    )
    .await;
    assert!(tail.unwrap() == data(1, 70_000));

    let start = collect(network.store(1).export(PARTITION, content).take(2))
        .await
        .unwrap();
    let mut import = crate::Import::begin(&network.folder(5), PARTITION, content).unwrap();
    import.write(&start).unwrap();
    assert_eq!(network.files(5, ".block").len(), 1);
}

#[tokio::test]
async fn a_list_finds_its_blocks_after_the_partition_has_moved() {
    let network = Network::new();
    network.set_voters(&[&[1]]);
    let bytes = data(1, 20 * CHUNK_BYTES);
    put_block(&network.store(2), "a", &bytes, expect(UNLIMITED, 1))
        .await
        .unwrap();
    network.set_voters(&[&[4, 5]]);
    let content = put_list(&network.store(2), &["a"]).await.unwrap();
    network.set(1, State::Dead);
    network.set(4, State::Dead);
    assert_reads(&network.store(5), content, &bytes).await;
}

#[tokio::test]
async fn a_content_keeps_the_blocks_of_earlier_uploads_after_those_are_freed() {
    let network = Network::new();
    let store = network.store(4);
    network.set(1, State::Dead);
    put_block(&store, "a", &"one ".into(), expect(UNLIMITED, 1))
        .await
        .unwrap();
    let blocks = [
        (3, "b", "two "),
        (2, "b", "stale "),
        (4, "c", "three"),
        (5, "c", "concurrent"),
    ];
    let sources = BlockSources {
        staged: stage(&store, 4, &blocks).await,
        committed: Some(put_list(&store, &["a"]).await.unwrap()),
        ..BlockSources::default()
    };
    network.set(1, State::Up);
    network.set(2, State::Dead);

    let listed = store
        .block_list(PARTITION, upload(4), &sources)
        .await
        .unwrap();
    assert_eq!(listed.committed, [(id("a"), 4)]);
    assert_eq!(listed.uncommitted, [(id("b"), 4), (id("c"), 5)]);
    let entries = [
        ListEntry::Committed(id("a")),
        ListEntry::Latest(id("b")),
        ListEntry::Latest(id("c")),
    ];
    let content = store
        .put_list_from(PARTITION, upload(4), &entries, &sources, UNLIMITED)
        .await
        .unwrap();
    for node in [1, 3] {
        let replica = network.store(node);
        for number in [1, 2, 3, 5] {
            replica
                .remove_upload(PARTITION, upload(number))
                .await
                .unwrap();
        }
        assert!(replica.holds(PARTITION, content).await);
        assert_reads(&replica, content, b"one two three").await;
    }
}

#[tokio::test]
async fn an_older_version_is_never_substituted_for_a_lost_block() {
    let network = Network::new();
    let store = network.store(4);
    network.set(3, State::Dead);
    put_block(&store, "c", &"old".into(), expect(UNLIMITED, 1))
        .await
        .unwrap();
    let blocks = [
        (2, "a", "old"),
        (2, "b", "old"),
        (3, "a", "new"),
        (4, "b", "new"),
    ];
    let sources = BlockSources {
        staged: stage(&store, 4, &blocks).await,
        committed: Some(put_list(&store, &["c"]).await.unwrap()),
        ..BlockSources::default()
    };
    for (node, number) in [(1, 3), (1, 4), (2, 3), (2, 4)] {
        let replica = network.store(node);
        replica
            .remove_upload(PARTITION, upload(number))
            .await
            .unwrap();
    }

    let listed = store.block_list(PARTITION, upload(4), &sources).await;
    assert!(listed.unwrap().uncommitted.is_empty());
    for name in ["a", "b", "c"] {
        let entries = [ListEntry::Latest(id(name))];
        let put = store.put_list_from(PARTITION, upload(4), &entries, &sources, UNLIMITED);
        assert!(
            matches!(put.await, Err(ListError::UnknownBlock(_))),
            "{name}"
        );
    }
}

#[tokio::test]
async fn a_committed_block_is_the_latest_unless_a_lost_block_has_replaced_it() {
    let network = Network::new();
    let store = network.store(4);
    for name in ["a", "b"] {
        put_block(&store, name, &"old ".into(), expect(UNLIMITED, 1))
            .await
            .unwrap();
    }
    let sources = BlockSources {
        committed: Some(put_list(&store, &["a", "b"]).await.unwrap()),
        staged: stage(&store, 4, &[(3, "b", "lost"), (4, "c", "new")]).await,
        is_staged_complete: true,
        ..BlockSources::default()
    };
    for node in 1..=3 {
        let replica = network.store(node);
        replica.remove_upload(PARTITION, upload(3)).await.unwrap();
    }
    let put = async |names: [&str; 2]| {
        let entries = names.map(|name| ListEntry::Latest(id(name)));
        let put = store.put_list_from(PARTITION, upload(4), &entries, &sources, UNLIMITED);
        put.await
    };
    assert!(matches!(
        put(["b", "c"]).await,
        Err(ListError::UnknownBlock(_))
    ));
    assert_reads(&store, put(["a", "c"]).await.unwrap(), b"old new").await;
}

/// Writes blocks, each stamped with the number of its upload, and returns their records as seen from upload `own`.
async fn stage(store: &FileStore, own: u16, blocks: &[(u16, &str, &'static str)]) -> StagedUploads {
    let mut staged = StagedUploads::default();
    for &(number, name, text) in blocks {
        let stamped = expect(UNLIMITED, number.into());
        let put = store.stage_block(
            PARTITION,
            upload(number),
            id(name),
            body(&text.into()),
            stamped,
        );
        staged.add(upload(number), number == own, vec![put.await.unwrap().1]);
    }
    staged
}
