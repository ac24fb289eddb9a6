//! The routes of OpenID Connect: issuers, grants of roles, and known and blocked users.

mod block;
mod grant;
mod issuer;
mod user;

use super::row::routes;

routes! {
    GET    "/admin/issuers"        ManageHub => issuer::list {extension, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/issuers/{name}" ManageHub => issuer::get {extension, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/issuers/{name}" ManageHub => issuer::put
        {extension, audit("put issuer"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/issuers/{name}" ManageHub => issuer::delete
        {extension, audit("delete issuer"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/token-test"     ManageHub => issuer::test_token {extension, bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/sign-in"        Public    => issuer::sign_in {extension, at_standby, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/roles"          ManageHub => grant::list {extension, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/roles"          ManageHub => grant::create
        {extension, audit("grant role"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/roles"          ManageHub => grant::delete ["role" "issuer" "group" "subject"]
        {extension, audit("revoke role"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/users"          ManageHub => user::list {extension, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/blocked-users"  ManageHub => block::list {extension, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/blocked-users"  ManageHub => block::create
        {extension, audit("block user"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/blocked-users"  ManageHub => block::delete ["issuer" "subject"]
        {extension, audit("unblock user"), bounds(Empty, Exempt, Nothing)},
}
