use super::network::{Network, State};
use super::*;
use crate::{Import, Verified};

fn import_offline(
    network: &Network,
    content: FileContent,
    export: &[u8],
    step: usize,
) -> io::Result<()> {
    let mut import = Import::begin(&network.folder(1), PARTITION, content)?;
    export
        .chunks(step)
        .try_for_each(|piece| import.write(piece))?;
    import.finish()
}

#[tokio::test]
async fn an_export_recreates_its_content_in_a_stopped_node_and_in_a_running_cluster() {
    let source = Network::new();
    let mut files = vec![put_blocks(&source.store(1)).await];
    for (number, size) in [(2, 0), (3, 10), (4, 2 * CHUNK_BYTES)] {
        let bytes = data(1, size);
        files.push((
            put_whole(&source.store(1), number, &bytes).await.unwrap(),
            bytes,
        ));
    }
    let stopped = Network::new();
    let running = Network::new();
    running.set(3, State::Dead);
    for (content, bytes) in files {
        let export = collect(source.store(4).export(PARTITION, content))
            .await
            .unwrap();
        for step in [export.len(), export.len() / 100 + 1] {
            import_offline(&stopped, content, &export, step).unwrap();
        }
        running
            .store(4)
            .import(PARTITION, content, body(&export))
            .await
            .unwrap();
        for store in [stopped.store(1), running.store(1), running.store(2)] {
            assert_eq!(
                store.verify(PARTITION, content).await.unwrap(),
                Verified::Intact
            );
            assert_reads(&store, content, &bytes).await;
        }
    }
}

#[tokio::test]
async fn a_damaged_export_is_refused() {
    let source = Network::new();
    let (content, _) = put_blocks(&source.store(1)).await;
    let export = collect(source.store(1).export(PARTITION, content))
        .await
        .unwrap();
    let flipped = |offset: usize| {
        let mut bytes = export.to_vec();
        bytes[offset] ^= 0x80;
        bytes
    };
    let last = export.len() - 1;
    let damaged = [
        flipped(0),
        flipped(4),
        flipped(20),
        flipped(last),
        export[..last].to_vec(),
        Vec::new(),
    ];
    let target = Network::new();
    for bytes in damaged {
        let offline = import_offline(&target, content, &bytes, 100_000).unwrap_err();
        assert_eq!(offline.kind(), io::ErrorKind::InvalidData, "{offline}");
        let online = target
            .store(1)
            .import(PARTITION, content, body(&bytes.into()))
            .await;
        assert!(
            matches!(online, Err(WriteError::Body(error)) if error.kind() == io::ErrorKind::InvalidData)
        );
        assert_eq!(target.store(1).holders(PARTITION, content).await, []);
    }
    let longer = import_offline(&target, content, &[&export[..], &[0]].concat(), 100_000);
    assert!(
        longer
            .unwrap_err()
            .to_string()
            .ends_with("it has trailing bytes")
    );

    let missing = collect(target.store(1).export(PARTITION, content)).await;
    assert_eq!(missing.unwrap_err().kind(), io::ErrorKind::NotFound);
}
