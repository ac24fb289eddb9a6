//! The routes of OpenID Connect: issuers, grants of roles, and blocked users.

mod block;
mod grant;
mod issuer;

use super::row::routes;

routes! {
    GET    "/admin/issuers"        ManageHub => issuer::list {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/issuers/{name}" ManageHub => issuer::get {own, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/issuers/{name}" ManageHub => issuer::put
        {own, audit("put issuer"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/issuers/{name}" ManageHub => issuer::delete
        {own, audit("delete issuer"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/token-test"     ManageHub => issuer::test_token {own, bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/sign-in"        Public    => issuer::sign_in {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/roles"          ManageHub => grant::list {own, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/roles"          ManageHub => grant::create
        {own, audit("grant role"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/roles"          ManageHub => grant::delete ["role" "issuer" "group" "subject"]
        {own, audit("revoke role"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/blocked-users"  ManageHub => block::list {own, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/blocked-users"  ManageHub => block::create
        {own, audit("block user"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/blocked-users"  ManageHub => block::delete ["issuer" "subject"]
        {own, audit("unblock user"), bounds(Empty, Exempt, Nothing)},
}
