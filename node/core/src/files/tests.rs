use std::os::unix::fs::{PermissionsExt, symlink};

use super::*;

#[test]
fn a_secret_file_is_readable_by_its_owner_only_even_when_it_replaces_an_open_one() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("key.pem");
    write(&path, "first", Access::Everyone).unwrap();
    write(&path, "second", Access::Owner).unwrap();
    assert_eq!(read(&path).unwrap(), "second");
    let mode = fs::metadata(&path).unwrap().permissions().mode();
    assert_eq!(mode & 0o777, 0o600);
    assert_eq!(fs::read_dir(folder.path()).unwrap().count(), 1);
}

#[test]
fn a_failure_names_the_file() {
    let error = read(Path::new("/no/such/file")).unwrap_err().to_string();
    assert!(error.contains("/no/such/file"), "{error}");
    let folder = tempfile::tempdir().unwrap();
    let error = read(folder.path()).unwrap_err().to_string();
    assert!(error.ends_with("it is a folder, not a file"), "{error}");
    let error = write(folder.path(), "", Access::Everyone).unwrap_err();
    assert!(error.to_string().contains("folder"), "{error}");
}

#[test]
fn a_secret_in_place_of_a_path_is_not_quoted() {
    let (key_file, _) = crate::backup::generate_key();
    for secret in [
        key_file.as_str(),
        key_file.lines().last().unwrap(),
        "-----BEGIN EC PRIVATE KEY-----\nMHcC\n-----END EC PRIVATE KEY-----",
        "HostName=hub.test;SharedAccessKeyName=owner;SharedAccessKey=MDEy",
    ] {
        assert_eq!(
            read(Path::new(secret)).unwrap_err().to_string(),
            "cannot read the input file: the argument is a secret key, not a path; name the file that holds the key"
        );
    }
    let error = read(Path::new("age-secret-key.txt")).unwrap_err();
    assert!(error.to_string().contains("age-secret-key.txt"), "{error}");
}

#[test]
fn utf16_is_decoded_and_ansi_is_rejected() {
    let folder = tempfile::tempdir().unwrap();
    let path = folder.path().join("text");
    fs::write(&path, b"\xff\xfea\x00\r\x00\n\x00").unwrap();
    assert_eq!(read(&path).unwrap(), "a\n");
    fs::write(&path, b"K\xf6ln").unwrap();
    let error = read(&path).unwrap_err().to_string();
    assert!(error.contains("text: line 1 is not UTF-8"), "{error}");
}

#[test]
fn a_write_follows_a_symlink_and_keeps_it() {
    let folder = tempfile::tempdir().unwrap();
    let path_of = |name: &str| folder.path().join(name);
    fs::create_dir(path_of("backup")).unwrap();
    symlink("backup/today", path_of("latest")).unwrap();
    symlink("latest", path_of("link")).unwrap();
    for content in ["made", "replaced"] {
        write(&path_of("link"), content, Access::Owner).unwrap();
        assert!(
            fs::symlink_metadata(path_of("latest"))
                .unwrap()
                .is_symlink()
        );
        assert_eq!(read(&path_of("backup/today")).unwrap(), content);
    }
    symlink("circle", path_of("circle")).unwrap();
    let error = write(&path_of("circle"), "", Access::Owner).unwrap_err();
    assert!(error.to_string().contains("form a loop"), "{error}");
}

#[test]
fn a_non_regular_file_is_a_stream() {
    let (reader, writer) = io::pipe().unwrap();
    let descriptor = std::os::fd::AsRawFd::as_raw_fd(&writer);
    let path = PathBuf::from(format!("/dev/fd/{descriptor}"));
    // The same link as /dev/stdout, which a machine may lack.
    let folder = tempfile::tempdir().unwrap();
    let stdout = folder.path().join("stdout");
    symlink("/proc/self/fd/1", &stdout).unwrap();
    for path in [Path::new("-"), Path::new("/dev/null"), &stdout] {
        assert_eq!(target(path).unwrap(), Target::Stream, "{path:?}");
    }
    write(&path, "through", Access::Owner).unwrap();
    drop(writer);
    assert_eq!(io::read_to_string(reader).unwrap(), "through");
}
