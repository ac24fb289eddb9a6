use md5::{Digest, Md5};

use super::network::{Network, nodes};
use super::*;
use crate::{InvalidBlockId, ReadError};

#[tokio::test]
async fn a_file_of_any_size_is_written_and_read_at_any_node() {
    let network = Network::new();
    let sizes = [
        1,
        10_000,
        CHUNK_BYTES - 1,
        CHUNK_BYTES,
        CHUNK_BYTES + 1,
        40 * CHUNK_BYTES + 3,
    ];
    for (number, size) in (0..).zip(sizes) {
        let bytes = data(number.into(), size);
        let writer = network.store(u64::from(number) % 4 + 1);
        let content = put_whole(&writer, number, &bytes).await.unwrap();
        assert_eq!(
            (content.upload, content.size),
            (upload(number), size as u64)
        );
        assert!(writer.holders(PARTITION, content).await.len() >= 2);
        for node in [1, 3, 4] {
            assert_reads(&network.store(node), content, &bytes).await;
        }
    }
    assert!(
        !network.folder(4).exists(),
        "a node that is not a replica stores nothing"
    );
}

#[tokio::test]
async fn an_empty_file_takes_nothing_on_disk() {
    let network = Network::new();
    let content = put_whole(&network.store(1), 1, &Bytes::new())
        .await
        .unwrap();
    assert_eq!(put_list(&network.store(2), &[]).await.unwrap(), content);
    assert_reads(&network.store(4), content, &[]).await;
    assert!(network.store(3).holds(PARTITION, content).await);
    assert!(!network.folder(1).exists());
}

#[tokio::test]
async fn a_small_file_is_one_file_in_one_folder() {
    let network = Network::new();
    put_block(&network.store(1), "only", &data(1, 10), expect(10, 1))
        .await
        .unwrap();
    let content = put_list(&network.store(1), &["only"]).await.unwrap();
    network.wait_for_holders(content, &[1, 2, 3]).await;
    assert_eq!(
        network.store(5).holders(PARTITION, content).await,
        nodes(&[1, 2, 3])
    );
    assert_eq!(network.files(2, "").len(), 1);
}

#[tokio::test]
async fn ranges_cross_chunks_and_blocks() {
    let network = Network::new();
    let (content, bytes) = put_blocks(&network.store(1)).await;
    let chunk = CHUNK_BYTES as u64;
    let edges = [
        0,
        1,
        chunk,
        chunk + 1,
        6 * chunk + 4,
        6 * chunk + 5,
        content.size - 1,
        content.size,
    ];
    for (index, &start) in edges.iter().enumerate() {
        for (node, &end) in [2, 4].into_iter().cycle().zip(&edges[index..]) {
            let read = read_range(&network.store(node), content, start..end)
                .await
                .unwrap();
            assert!(
                read == bytes[start as usize..end as usize],
                "{start}..{end}"
            );
        }
    }
    let past = network
        .store(1)
        .read(PARTITION, content, 0..content.size + 1)
        .await;
    assert!(matches!(past, Err(ReadError::InvalidRange { .. })));
}

#[tokio::test]
async fn an_md5_mismatch_or_interrupted_body_stores_nothing() {
    let network = Network::new();
    let store = network.store(1);
    let bytes = data(1, 3 * CHUNK_BYTES);
    let md5: [u8; 16] = Md5::digest(&bytes).into();
    let with_md5 = |md5| Expect {
        md5: Some(md5),
        ..expect(UNLIMITED, 1)
    };

    let wrong = put_block(&store, "a", &bytes, with_md5([0; 16])).await;
    assert!(matches!(wrong, Err(WriteError::Md5Mismatch { computed }) if computed == md5));
    let broken = body(&bytes).chain(stream::iter([Err(io::ErrorKind::UnexpectedEof.into())]));
    let broken = store
        .stage_block(PARTITION, upload(1), id("a"), broken, expect(UNLIMITED, 1))
        .await;
    assert!(matches!(broken, Err(WriteError::Body(_))));
    assert!(matches!(
        put_list(&store, &["a"]).await,
        Err(ListError::UnknownBlock(_))
    ));
    let is_clean = async || (1..=3).all(|node| network.files(node, "").is_empty());
    eventually("the half-written blocks are deleted", is_clean).await;

    let right = put_block(&store, "a", &bytes, with_md5(md5)).await.unwrap();
    assert_eq!(
        right,
        Block {
            size: bytes.len() as u64,
            md5: Some(md5)
        }
    );
}

#[tokio::test]
async fn the_on_disk_format_is_stable() {
    let network = Network::new();
    put_block(
        &network.store(1),
        "a",
        &Bytes::from("abc"),
        expect(3, 0x0102),
    )
    .await
    .unwrap();
    let content = put_list(&network.store(1), &["a", "a"]).await.unwrap();
    network.wait_for_holders(content, &[1]).await;

    let digest = ring::digest::digest(&ring::digest::SHA256, b"abc");
    let name = "ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad-61.block";
    let block = network
        .folder(1)
        .join("3/01/01000707070707070707070707070707")
        .join(name);
    let header = [
        &[1, 2, 1, 0, 0, 0, 0, 0, 0, 3, 0, 0, 0, 0, 0, 0, 0],
        digest.as_ref(),
    ]
    .concat();
    let checksum = crc32c::crc32c(&header).to_le_bytes();
    let expected = [&header[..], &checksum, b"abc", &[0xb7, 0x3f, 0x4b, 0x36]].concat();
    assert_eq!(std::fs::read(block).unwrap(), expected);

    let entry = [&[1, b'a'], digest.as_ref(), &[3]].concat();
    let manifest = [&[1, 2], &entry[..], &entry].concat();
    assert_eq!(
        std::fs::read(&network.files(1, ".manifest")[0]).unwrap(),
        manifest
    );
    let export = collect(network.store(1).export(PARTITION, content))
        .await
        .unwrap();
    assert_eq!(
        export,
        [&[1, 72, 0, 0, 0], &manifest[..], b"abcabc"].concat()
    );
}

#[test]
fn a_block_id_has_1_to_64_bytes() {
    assert_eq!(BlockId::new(&[]), Err(InvalidBlockId(0)));
    assert_eq!(BlockId::new(&[0; 65]), Err(InvalidBlockId(65)));
    assert_eq!(BlockId::new(&[0; 64]).unwrap().as_bytes(), [0; 64]);
}
