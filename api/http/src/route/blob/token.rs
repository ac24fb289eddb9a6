//! The token in an upload's URL. It has the fields of a storage SAS, as clients drop others. Only `sig` is checked.

use percent_encoding::percent_decode;
use roost_actors::client::{OpenUpload, StartedUpload};
use roost_model::file::{CONTAINER, FileRefusal};

use crate::call::Call;
use crate::error::{BLOB_VERSION, BlobCode, FileFailure};

/// How often a client may have percent-encoded a name, which may itself contain escapes.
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
    if !is_spelling_of(call.params.get("path"), upload.name().as_str()) {
        let text = format!(
            "the token is for another file: it allows only {}",
            upload.name()
        );
        return Err(FileFailure::new(BlobCode::AuthorizationFailure, text));
    }
    Ok(upload)
}

/// Returns whether `path` is a plausible encoding of `name`. The token alone decides which file is accessed, so this
/// only catches a mix-up of tokens. It is loose because clients encode twice, turn blanks into plus signs, cut the name
/// at a question mark, or repeat the container.
fn is_spelling_of(path: &str, name: &str) -> bool {
    let path = letters_and_digits(path);
    let paths = [
        &path[..],
        path.strip_prefix(CONTAINER.as_bytes()).unwrap_or(&path),
    ];
    let names = [name, name.split('?').next().unwrap_or(name)];
    names
        .iter()
        .any(|name| paths.contains(&&letters_and_digits(name)[..]))
}

fn letters_and_digits(text: &str) -> Vec<u8> {
    let mut bytes = text.as_bytes().to_vec();
    for _ in 0..MAX_DECODINGS {
        if bytes.contains(&b'%') {
            bytes = percent_decode(&bytes).collect();
        }
    }
    bytes.retain(u8::is_ascii_alphanumeric);
    bytes
}

#[cfg(test)]
mod tests {
    use super::is_spelling_of;

    #[test]
    fn a_path_may_be_spelled_as_any_client_does_but_not_name_another_file() {
        for (path, name) in [
            ("d/a+b.txt", "d/a b.txt"),
            ("d/M%C3%A4rz", "d/März"),
            ("d/100%.txt", "d/100%25.txt"),
            ("d/aA", "d/a%41"),
            ("files/d/a", "d/a"),
            ("files/a", "files/a"),
            ("d/why", "d/why?.txt"),
        ] {
            assert!(is_spelling_of(path, name), "{path} for {name}");
        }
        for path in ["e/a.txt", "d/b.txt", "d/a.txt.bak", "dd/a.txt", "d"] {
            assert!(!is_spelling_of(path, "d/a.txt"), "{path}");
        }
    }
}
