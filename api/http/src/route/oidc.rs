//! The routes of OpenID Connect: issuers, grants of roles, and known and blocked users.

mod block;
mod grant;
mod issuer;
mod user;

use super::row::routes;

routes! {
    GET    "/admin/issuers"        ManageHub => issuer::list {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/issuers/{name}" ManageHub => issuer::get {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/issuers/{name}" ManageHub => issuer::put
        {extension, audit("put issuer"), bounds(Buffered, Unthrottled, Documents)},
    DELETE "/admin/issuers/{name}" ManageHub => issuer::delete
        {extension, audit("delete issuer"), bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/token-test"     ManageHub => issuer::test_token {extension, bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/sign-in"        Public    => issuer::sign_in {extension, at_standby, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/roles"          ManageHub => grant::list {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/roles"          ManageHub => grant::create
        {extension, audit("grant role"), bounds(Buffered, Unthrottled, Documents)},
    DELETE "/admin/roles"          ManageHub => grant::delete ["role" "issuer" "group" "subject" "customer"]
        {extension, audit("revoke role"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/users"          ManageHub => user::list {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/blocked-users"  ManageHub => block::list {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/blocked-users"  ManageHub => block::create
        {extension, audit("block user"), bounds(Buffered, Unthrottled, Documents)},
    DELETE "/admin/blocked-users"  ManageHub => block::delete ["issuer" "subject"]
        {extension, audit("unblock user"), bounds(NoBody, Unthrottled, NoGrowth)},
}
