//! Adoption of folders, and protection of inherited uploads.

use roost_model::{HubId, Incarnation, NodeId};

use super::network::{Network, options};
use super::{PARTITION, data, put_whole, upload};
use crate::{HubFolder, Owner};

#[tokio::test]
async fn an_owner_deletes_only_uploads_that_it_wrote_or_referenced() {
    let network = Network::new();
    let put = async |number| {
        let content = put_whole(&network.store(1), number, &data(1, 100))
            .await
            .unwrap();
        network.wait_for_holders(content, &[1, 2, 3]).await;
    };
    let owner = |start| Owner::new(0xabc, HubId(0), NodeId(1), Incarnation(start));
    let folder = || HubFolder::new(network.folder(1), options());
    folder()
        .check(|_| false)
        .expect("anyone may use an empty folder");
    put(1).await;
    put(2).await;
    assert!(folder().claim(owner(5)).unwrap());
    put(3).await;
    assert!(
        !folder().claim(owner(6)).unwrap(),
        "a restart adopts nothing"
    );
    assert_eq!(
        folder().inherited(PARTITION, &[upload(1)]).unwrap(),
        [upload(2)].into()
    );

    let error = folder().check(|_| false).unwrap_err().to_string();
    assert!(
        error.contains("hub 0 on node 1 of cluster 0") && error.ends_with("abc"),
        "{error}"
    );
    assert!(!folder().erase().unwrap());
    assert_eq!(network.files(1, ".block").len(), 1);

    put(4).await;
    assert!(
        folder().claim(owner(6)).unwrap(),
        "the node runs on an old copy of its data"
    );
    assert_eq!(
        folder().inherited(PARTITION, &[]).unwrap(),
        [upload(2), upload(4)].into()
    );
    std::fs::write(folder().inherited_list(PARTITION), "version 1\n??\n").unwrap();
    assert!(folder().erase().is_err(), "a damaged list frees nothing");
    std::fs::remove_file(folder().inherited_list(PARTITION)).unwrap();
    assert!(folder().erase().unwrap());

    put(5).await;
    let foreign =
        ["photo.jpg", "tmp/photo.jpg", "3/05/photo.jpg"].map(|name| network.folder(1).join(name));
    foreign
        .iter()
        .for_each(|path| std::fs::write(path, "").unwrap());
    assert!(!folder().erase().unwrap());
    assert!(network.files(1, ".block").is_empty() && foreign.iter().all(|path| path.exists()));
}

#[tokio::test]
async fn uploads_newer_than_the_data_survive_a_start_on_a_full_disk() {
    let network = Network::new();
    let owner = |start| Owner::new(0xabc, HubId(0), NodeId(1), Incarnation(start));
    let folder = || HubFolder::new(network.folder(1), options());
    folder().claim(owner(5)).unwrap();
    let content = put_whole(&network.store(1), 1, &data(1, 100)).await;
    network.wait_for_holders(content.unwrap(), &[1, 2, 3]).await;

    let part = network
        .folder(1)
        .join(format!("{PARTITION}.inherited.part"));
    std::os::unix::fs::symlink("/dev/full", &part).unwrap();
    let error = folder().inherit_since(std::time::UNIX_EPOCH).unwrap_err();
    assert_eq!(error.kind(), std::io::ErrorKind::StorageFull);
    assert!(folder().claim(owner(6)).is_err(), "deleting needs a claim");

    std::fs::remove_file(part).unwrap();
    assert!(folder().claim(owner(7)).unwrap());
    assert_eq!(
        folder().inherited(PARTITION, &[]).unwrap(),
        [upload(1)].into()
    );
}

#[tokio::test]
async fn moved_uploads_join_those_of_the_target_folder() {
    let (source, target) = (Network::new(), Network::new());
    let mut contents = Vec::new();
    for (network, number) in [(&source, 1), (&source, 2), (&target, 2), (&target, 3)] {
        let content = put_whole(&network.store(1), number, &data(1, 100))
            .await
            .unwrap();
        network.wait_for_holders(content, &[1, 2, 3]).await;
        contents.push(content);
    }
    let folder = |network: &Network| HubFolder::new(network.folder(1), options());
    folder(&source).move_uploads_to(&folder(&target)).unwrap();
    for content in contents {
        assert!(target.store(1).holds(PARTITION, content).await);
    }
    assert!(source.files(1, ".block").is_empty());
}
