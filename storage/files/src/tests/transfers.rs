use roost_model::file::BlockRecord;

use super::network::Network;
use super::*;

/// Writes a block of upload 1.
async fn stage(store: &FileStore, name: &str, bytes: &Bytes, stamp: u64) -> BlockRecord {
    let stamped = expect(UNLIMITED, stamp);
    let put = store.stage_block(PARTITION, upload(1), id(name), body(bytes), stamped);
    put.await.unwrap().1
}

/// Returns the number of blocks copied.
async fn copy_blocks(from: &FileStore, to: &FileStore, records: Option<Vec<BlockRecord>>) -> usize {
    let versions = from.newest_blocks(PARTITION, upload(1), records).await;
    let versions = versions.unwrap();
    for version in &versions {
        let bytes = from.export_block(PARTITION, upload(1), version.clone());
        let import = to.import_block(PARTITION, upload(1), version.clone(), bytes);
        import.await.unwrap();
    }
    versions.len()
}

#[tokio::test]
async fn copied_blocks_can_be_committed_in_another_cluster() {
    let (source, target) = (Network::new(), Network::new());
    let (primary, standby) = (source.store(1), target.store(1));
    let (content, bytes) = put_blocks(&primary).await;
    put_whole(&primary, 1, &data(1, 10)).await.unwrap();

    assert_eq!(copy_blocks(&primary, &standby, None).await, 3);
    let listed = put_list(&target.store(2), &["a", "b", "c"]).await;
    assert_eq!(listed.unwrap(), content);
    assert_reads(&standby, content, &bytes).await;
}

#[tokio::test]
async fn only_the_recorded_blocks_are_copied() {
    let (source, target) = (Network::new(), Network::new());
    let (primary, standby) = (source.store(1), target.store(1));
    stage(&primary, "a", &data(1, 10), 1).await;
    let record = stage(&primary, "b", &data(2, 10), 2).await;
    let freed = BlockRecord::new(7, 3, 0);

    let records = Some(vec![record, freed]);
    assert_eq!(copy_blocks(&primary, &standby, records).await, 1);
    put_list(&standby, &["b"]).await.unwrap();
    let listed = put_list(&standby, &["a"]).await;
    assert!(matches!(listed, Err(ListError::UnknownBlock(_))));
}

#[tokio::test]
async fn the_import_of_an_earlier_commit_does_not_replace_a_newer_block() {
    // Both orders occur, so that the digests cannot decide.
    for (old, new) in [("one", "two"), ("two", "one")] {
        let (source, target) = (Network::new(), Network::new());
        let (primary, standby) = (source.store(1), target.store(1));
        let first = stage(&primary, "a", &Bytes::from(old), 10).await;
        let committed = put_list(&primary, &["a"]).await.unwrap();
        stage(&primary, "a", &Bytes::from(new), 20).await;

        copy_blocks(&primary, &standby, Some(vec![first])).await;
        let export = primary.export(PARTITION, committed);
        standby.import(PARTITION, committed, export).await.unwrap();
        let content = put_list(&standby, &["a"]).await.unwrap();
        assert_reads(&standby, content, new.as_bytes()).await;
    }
}

#[tokio::test]
async fn a_block_with_other_bytes_is_not_imported() {
    let (source, target) = (Network::new(), Network::new());
    let (primary, standby) = (source.store(1), target.store(1));
    stage(&primary, "a", &Bytes::from("right"), 1).await;
    let versions = primary.newest_blocks(PARTITION, upload(1), None).await;
    let version = versions.unwrap().remove(0);
    for wrong in ["wrong", "righ", "right!"] {
        let bytes = body(&Bytes::from(wrong));
        let import = standby.import_block(PARTITION, upload(1), version.clone(), bytes);
        import.await.unwrap_err();
    }
    let stored = standby.newest_blocks(PARTITION, upload(1), None).await;
    assert_eq!(stored.unwrap(), []);
}

#[tokio::test]
async fn the_bytes_of_a_content_are_read_only_if_a_block_is_missing() {
    let (source, target) = (Network::new(), Network::new());
    let (primary, standby) = (source.store(1), target.store(1));
    let (content, bytes) = put_blocks(&primary).await;
    let header = || primary.export(PARTITION, content).take(1);

    let import = standby.import_if_missing(PARTITION, content, header());
    import.await.unwrap_err();
    copy_blocks(&primary, &standby, None).await;
    let import = standby.import_if_missing(PARTITION, content, header());
    import.await.unwrap();
    assert_reads(&standby, content, &bytes).await;

    let empty = Network::new();
    let export = primary.export(PARTITION, content);
    let store = empty.store(1);
    let import = store.import_if_missing(PARTITION, content, export);
    import.await.unwrap();
    assert_reads(&store, content, &bytes).await;
}
