//! Removes keys from the documents of identities, policies and enrollments.

use actix_web::body::{BoxBody, to_bytes};
use actix_web::dev::ServiceResponse;
use actix_web::{HttpResponse, ResponseError as _};
use serde_json::Value;

use crate::error::ApiError;

/// The objects that hold keys, as JSON pointers. Fields of the same name in a twin are the user's, and stay.
const HOLDERS: [&str; 4] = [
    "",
    "/symmetricKey",
    "/authentication/symmetricKey",
    "/attestation/symmetricKey",
];

/// Removes the keys from a response; 500 if its body is not JSON.
pub(super) async fn remove_from(response: ServiceResponse) -> ServiceResponse {
    let (request, response) = response.into_parts();
    let (head, body) = response.into_parts();
    let response: HttpResponse = match to_bytes(body).await {
        Ok(body) if body.is_empty() => head.map_into_boxed_body(),
        Ok(body) => match serde_json::from_slice(&body) {
            Ok(mut document) => {
                remove(&mut document);
                head.set_body(BoxBody::new(document.to_string()))
            }
            Err(error) => ApiError::internal(error).error_response(),
        },
        Err(error) => ApiError::internal(error).error_response(),
    };
    ServiceResponse::new(request, response)
}

fn remove(document: &mut Value) {
    if let Value::Array(documents) = document {
        documents.iter_mut().for_each(remove);
        return;
    }
    for pointer in HOLDERS {
        if let Some(Value::Object(holder)) = document.pointer_mut(pointer) {
            holder.retain(|name, _| !matches!(name.as_str(), "primaryKey" | "secondaryKey"));
        }
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    #[test]
    fn keys_are_removed_but_twin_fields_of_the_same_name_are_kept() {
        let keys = json!({"primaryKey": "a", "secondaryKey": "b"});
        let mut documents = json!([
            keys,
            {"authentication": {"symmetricKey": keys}},
            {"attestation": {"symmetricKey": keys}, "initialTwin": {"tags": keys}},
        ]);
        super::remove(&mut documents);
        let expected = json!([
            {},
            {"authentication": {"symmetricKey": {}}},
            {"attestation": {"symmetricKey": {}}, "initialTwin": {"tags": keys}},
        ]);
        assert_eq!(documents, expected);
    }
}
