//! Keeps a request's permit until its response has been sent.

use std::pin::Pin;
use std::task::{Context, Poll};

use actix_web::body::{BodySize, BoxBody, MessageBody};
use actix_web::web::Bytes;

struct BodyWithPermit<P> {
    body: BoxBody,
    _permit: P,
}

/// Returns a body that releases `permit` when it is dropped.
pub(crate) fn with_permit(body: BoxBody, permit: impl Unpin + 'static) -> BoxBody {
    BoxBody::new(BodyWithPermit {
        body,
        _permit: permit,
    })
}

impl<P: Unpin> MessageBody for BodyWithPermit<P> {
    type Error = <BoxBody as MessageBody>::Error;

    fn size(&self) -> BodySize {
        self.body.size()
    }

    fn poll_next(
        self: Pin<&mut Self>,
        context: &mut Context<'_>,
    ) -> Poll<Option<Result<Bytes, Self::Error>>> {
        Pin::new(&mut self.get_mut().body).poll_next(context)
    }
}
