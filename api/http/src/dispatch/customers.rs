//! Runs the handler of a request that is limited to customers.

use futures::future::LocalBoxFuture;
use roost_edge::Principal;

use super::guard;
use crate::call::Call;
use crate::respond::{self, HandlerResult};
use crate::route::Route;

/// Runs a route's handler. A request for the whole hub goes to it directly.
pub(super) fn handle(
    mut call: Call,
    route: &'static Route,
) -> LocalBoxFuture<'static, HandlerResult> {
    let Some(name) = call.limited_caller().map(Principal::to_string) else {
        return (route.handler)(call);
    };
    Box::pin(async move {
        let permit = call
            .limited_requests()
            .admit(call.edge().cluster_hub().id(), name)?;
        call.own = guard::own_devices(&call, route).await?;
        call.check_sources()?;
        let caller = call.caller();
        let response = (route.handler)(call).await?;
        if route.method.is_safe() {
            // What was read may be the next customer's.
            caller.check_own_devices().await?;
        }
        Ok(response.map_body(|_, body| respond::with_permit(body, permit)))
    })
}
