use super::network::Network;
use super::*;

async fn assert_bytes_used(network: &Network) -> u64 {
    let files = network.files(1, "");
    let on_disk = files
        .iter()
        .map(|path| path.metadata().unwrap().len())
        .sum();
    assert_eq!(network.store(1).bytes_used().await.unwrap(), on_disk);
    on_disk
}

#[tokio::test]
async fn trimming_an_upload_keeps_only_the_listed_contents() {
    let network = Network::new();
    network.set_voters(&[&[1]]);
    let store = network.store(1);
    let (first, _) = put_blocks(&store).await;
    assert_bytes_used(&network).await;
    put_block(&store, "a", &"new".into(), expect(UNLIMITED, 2))
        .await
        .unwrap();
    let second = put_list(&store, &["a", "b", "a"]).await.unwrap();
    let whole = put_whole(&store, 1, &"whole".into()).await.unwrap();

    let before = assert_bytes_used(&network).await;
    let unknown = FileContent {
        manifest: [0; 32],
        ..first
    };
    store
        .trim_upload(PARTITION, upload(1), &[second, unknown])
        .await
        .unwrap();
    assert_eq!(
        assert_bytes_used(&network).await,
        before,
        "an unknown manifest may name any block"
    );

    store
        .trim_upload(PARTITION, upload(1), &[second, whole])
        .await
        .unwrap();
    assert_eq!(network.files(1, "").len(), 4);
    assert_bytes_used(&network).await;
    assert!(!store.holds(PARTITION, first).await);
    assert_reads(&store, second, b"newnew").await;
    assert_reads(&store, whole, b"whole").await;

    store.trim_upload(PARTITION, upload(1), &[]).await.unwrap();
    assert_eq!(store.uploads(PARTITION).await.unwrap(), []);
}

#[tokio::test]
async fn uploads_partitions_and_the_whole_store_are_listed_and_removed() {
    let network = Network::new();
    network.set_voters(&[&[1]]);
    let store = network.store(1);
    assert!(store.free_bytes().unwrap() > 0);
    assert_eq!(store.bytes_used().await.unwrap(), 0);
    assert!(!network.folder(1).exists());

    let other = PartitionId(12);
    for (partition, number) in [(PARTITION, 1), (PARTITION, 2), (other, 3)] {
        let put = store.put_whole(
            partition,
            upload(number),
            body(&data(1, 500)),
            expect(500, 1),
        );
        put.await.unwrap();
    }
    let uploads = async || -> Vec<UploadId> {
        store
            .uploads(PARTITION)
            .await
            .unwrap()
            .into_iter()
            .map(|(id, _)| id)
            .collect()
    };
    assert_eq!(store.partitions().await.unwrap(), [PARTITION, other]);
    assert_eq!(uploads().await, [upload(1), upload(2)]);
    assert_eq!(assert_bytes_used(&network).await, 3 * 557);

    for _ in 0..2 {
        store.remove_upload(PARTITION, upload(1)).await.unwrap();
        store.remove_partition(other).await.unwrap();
    }
    assert_eq!(uploads().await, [upload(2)]);
    assert_eq!(store.partitions().await.unwrap(), [PARTITION]);
    assert_eq!(assert_bytes_used(&network).await, 557);

    store.remove_all().await.unwrap();
    assert!(!network.folder(1).exists());
    put_whole(&store, 2, &data(1, 100)).await.unwrap();
    assert_eq!(assert_bytes_used(&network).await, 157);
}
