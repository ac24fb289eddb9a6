//! The token in an upload's URL. It uses the fields of an Azure Storage SAS, because clients drop any other fields.
//! Only `sig` is checked.

use percent_encoding::percent_decode;
use roost_model::file::{CONTAINER, FileRefusal};
use roost_service::prelude::*;
use roost_service::{OpenUpload, StartedUpload};

use crate::call::Call;
use crate::error::{BLOB_VERSION, BlobCode, FileFailure};

/// The maximum number of percent-decoding passes. A client may encode a name several times, and the name itself may
/// contain escapes.
const MAX_DECODINGS: usize = 8;

/// Returns the query of an upload's URL.
pub(crate) fn sas_token(upload: &StartedUpload) -> String {
    let iso = upload.expires_at.to_iso();
    let expiry = iso.get(..19).unwrap_or_default().replace(':', "%3A");
    format!(
        "?sv={}&sr=b&sig={}&se={expiry}Z&sp=rw",
        BLOB_VERSION.1, upload.token
    )
}

/// Returns the upload that the request's token names.
pub(super) async fn upload(call: &Call) -> Result<OpenUpload, FileFailure> {
    let token = call.query.get("sig")?.and_then(|text| text.parse().ok());
    let upload = call
        .hub()
        .upload(&token.ok_or(FileRefusal::UnknownUpload)?)
        .await?;
    if !is_url_form_of(call.params.get("path"), upload.name().as_str()) {
        let text = format!(
            "the token is for another file: it allows only {}",
            upload.name()
        );
        return Err(FileFailure::new(BlobCode::AuthorizationFailure, text));
    }
    Ok(upload)
}

/// Returns whether `path` is how some client writes `name` in a URL. Clients encode a name any number of times, cut it
/// at a question mark, merge slashes, or repeat the container. The C SDK encodes each byte as a Latin-1 character.
fn is_url_form_of(path: &str, name: &str) -> bool {
    let path = decode(path);
    let in_container = path
        .strip_prefix(CONTAINER)
        .and_then(|rest| rest.strip_prefix('/'));
    let before_query = name.split('?').next().unwrap_or(name);
    let segments = Vec::from_iter(name.split(['/', '\\']).filter(|part| !part.is_empty()));
    let variants = [
        decode(name),
        decode(before_query.trim_end_matches('/')),
        decode(&segments.join("/")),
        decode(&String::from_iter(name.bytes().map(char::from))),
    ];
    variants.iter().any(|name| {
        names_match(&path, name) || in_container.is_some_and(|path| names_match(path, name))
    })
}

/// Compares decoded names. Form encoding turns a space into a plus sign, and URL parsers a backslash into a slash.
fn names_match(path: &str, name: &str) -> bool {
    let mut pairs = path.bytes().zip(name.bytes());
    path.len() == name.len()
        && pairs.all(|pair| pair.0 == pair.1 || matches!(pair, (b'+', b' ') | (b'/', b'\\')))
}

fn decode(text: &str) -> String {
    let mut bytes = text.as_bytes().to_vec();
    for _ in 0..MAX_DECODINGS {
        if bytes.contains(&b'%') {
            bytes = percent_decode(&bytes).collect();
        }
    }
    String::from_utf8_lossy(&bytes).into_owned()
}

#[cfg(test)]
mod tests {
    use super::is_url_form_of;

    #[test]
    fn client_encodings_of_a_name_match_but_other_names_do_not() {
        for (path, name) in [
            ("d/a+b.txt", "d/a b.txt"),
            ("d/M%C3%A4rz", "d/März"),
            ("d/100%.txt", "d/100%25.txt"),
            ("d/aA", "d/a%41"),
            ("d/MÃ¤rz", "d/März"),
            ("d/logs/a", "d/logs\\a"),
            ("d/var/log", "d//var/log"),
            ("files/d/a", "d/a"),
            ("files/a", "files/a"),
            ("d/why", "d/why?.txt"),
        ] {
            assert!(is_url_form_of(path, name), "{path} for {name}");
        }
        for (path, name) in [
            ("d/湿度.csv", "d/温度.csv"),
            ("d/log-11-1.txt", "d/log-1-11.txt"),
            ("d/a_b", "d/a-b"),
            ("d/a/b", "d/ab"),
            ("d/a b", "d/a+b"),
            ("filesd/a", "d/a"),
        ] {
            assert!(!is_url_form_of(path, name), "{path} for {name}");
        }
        for path in ["e/a.txt", "d/b.txt", "d/a.txt.bak", "dd/a.txt", "d"] {
            assert!(!is_url_form_of(path, "d/a.txt"), "{path}");
        }
    }
}
