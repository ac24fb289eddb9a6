//! The errors of the Blob protocol, whose clients read `x-ms-error-code` and a body in XML.
//!
//! Source: Azure Storage, "Common REST API error codes" and "Blob Storage error codes".

use actix_web::HttpResponse;
use actix_web::http::header;

use super::{ApiError, Code, REQUEST_ID_HEADER};

/// The version of the protocol that every response states, regardless of the requested version.
pub(crate) const BLOB_VERSION: (&str, &str) = ("x-ms-version", "2021-08-06");

macro_rules! blob_codes {
    ($($name:ident $status:literal,)*) => {
        /// An error code of Blob storage.
        #[derive(Debug, Clone, Copy, PartialEq, Eq)]
        pub(crate) enum BlobCode {
            $($name,)*
        }

        impl From<BlobCode> for Code {
            fn from(code: BlobCode) -> Code {
                match code {
                    $(BlobCode::$name => Code::new($status, $status * 1000, stringify!($name)),)*
                }
            }
        }
    };
}

blob_codes! {
    BlockListTooLong 400,
    InvalidBlockId 400,
    InvalidBlockList 400,
    InvalidHeaderValue 400,
    InvalidInput 400,
    InvalidMd5 400,
    InvalidQueryParameterValue 400,
    InvalidResourceName 400,
    InvalidXmlDocument 400,
    Md5Mismatch 400,
    MetadataTooLarge 400,
    UnsupportedHeader 400,
    UnsupportedQueryParameter 400,
    InvalidAuthenticationInfo 401,
    AuthorizationFailure 403,
    AuthorizationPermissionMismatch 403,
    BlobNotFound 404,
    OperationTimedOut 408,
    BlobAlreadyExists 409,
    BlockCountExceedsLimit 409,
    ConditionNotMet 412,
    RequestBodyTooLarge 413,
    InvalidRange 416,
    InternalError 500,
    ServerBusy 503,
}

impl ApiError {
    /// Converts the error for a Blob client. Keeps an existing Blob code, and otherwise uses `code`, or else the Blob
    /// code closest to the HTTP status.
    pub(crate) fn for_blob_client(mut self, code: Option<BlobCode>) -> ApiError {
        let nearest = match self.code.status().as_u16() {
            401 => BlobCode::InvalidAuthenticationInfo,
            403 => BlobCode::AuthorizationFailure,
            500 => BlobCode::InternalError,
            501.. => BlobCode::ServerBusy,
            _ => BlobCode::InvalidInput,
        };
        if !self.code.is_blob {
            self.code = code.unwrap_or(nearest).into();
            self.code.is_blob = true;
        }
        self
    }

    pub(super) fn blob_response(&self) -> HttpResponse {
        let code = self.code.name;
        let id = self.tracking.id();
        let text = self
            .text
            .replace('&', "&amp;")
            .replace('<', "&lt;")
            .replace('>', "&gt;");
        let text = text.replace(char::is_control, " ");
        self.response()
            .insert_header((header::CONTENT_TYPE, "application/xml"))
            .insert_header(("x-ms-error-code", code))
            .insert_header((REQUEST_ID_HEADER, id.as_str()))
            .insert_header(BLOB_VERSION)
            .body(format!(
                "<?xml version=\"1.0\" encoding=\"utf-8\"?>\
                 <Error><Code>{code}</Code><Message>{text}\nRequestId:{id}</Message></Error>"
            ))
    }
}
