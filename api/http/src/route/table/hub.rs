//! The routes below `/admin` that are about one hub.

use crate::route::row::routes;
use crate::route::{
    authority, backup, file, file_status, hub, hub_certificate, policy, route_test, routing,
    routing_dead_letters, routing_health, stream, transfer,
};

routes! {
    GET    "/admin/streams"                            ServiceConnect => stream::list
        {own},
    DELETE "/admin/streams/{stream}"                   ServiceConnect => stream::close
        {own, audit("close device stream")},
    GET    "/admin/files"                              ServiceConnect => file::list
        ["prefix" "after" "max"] {own},
    GET    "/admin/files/{path}"                       ServiceConnect => file::get
        {own},
    PUT    "/admin/files/{path}"                       ServiceConnect => file::put
        {own, audit("put file")},
    DELETE "/admin/files/{path}"                       ServiceConnect => file::delete
        {own, audit("delete file")},
    GET    "/admin/files-status"                       ServiceConnect => file_status::get
        {own},
    GET    "/admin/export"                             RegistryRead   => transfer::export
        ["excludeKeys"] {own, audit("export")},
    POST   "/admin/import"                             RegistryWrite  => transfer::import
        ["firstLine"] {own, audit("import")},
    GET    "/admin/backup/hub"                         Owner          => backup::hub
        {own, audit("back up settings")},
    GET    "/admin/backup/record"                      Owner          => backup::record
        {own, audit("back up settings")},
    POST   "/admin/backup/hold"                        Owner          => backup::hold
        ["id" "seconds"] {own, audit("hold files for a backup")},
    GET    "/admin/backup/partitions/{p}/files"        Owner          => backup::files
        ["contents"] {own, audit("back up files")},
    GET    "/admin/backup/partitions/{p}/rows"         Owner          => backup::rows
        {own, audit("back up partition")},
    GET    "/admin/backup/partitions/{p}/events"       Owner          => backup::events
        ["from" "to"] {own, audit("back up events")},
    GET    "/admin/hub"                                Owner          => hub::get
        {own},
    PATCH  "/admin/hub"                                Owner          => hub::patch
        {own, audit("change settings")},
    GET    "/admin/hub/certificate"                    Owner          => hub_certificate::get
        {own},
    PUT    "/admin/hub/certificate"                    Owner          => hub_certificate::put
        {own, audit("put hub certificate")},
    DELETE "/admin/hub/certificate"                    Owner          => hub_certificate::delete
        {own, audit("delete hub certificate")},
    GET    "/admin/routing"                            Owner          => routing::get
        {own},
    PUT    "/admin/routing"                            Owner          => routing::put
        {own, audit("change routing")},
    GET    "/admin/routing/health"                     Owner          => routing_health::get
        {own},
    POST   "/admin/routing/endpoints/{name}/skip"      Owner          => routing_dead_letters::skip
        ["event"] {own, audit("skip routed event")},
    GET    "/admin/routing/endpoints/{name}/deadLetters"
                                                       Owner          => routing_dead_letters::list
        ["from"] {own},
    POST   "/admin/routing/endpoints/{name}/deadLetters/resend"
                                                       Owner          => routing_dead_letters::resend
        ["event"] {own, audit("resend dead letters of endpoint")},
    POST   "/admin/routing/routes/$testnew"            Owner          => route_test::one
        {own},
    POST   "/admin/routing/routes/$testall"            Owner          => route_test::all
        {own},
    GET    "/admin/policies"                           Owner          => policy::list
        {own},
    GET    "/admin/policies/{name}"                    Owner          => policy::get
        {own, audit("read policy keys")},
    PUT    "/admin/policies/{name}"                    Owner          => policy::put
        {own, audit("put policy")},
    DELETE "/admin/policies/{name}"                    Owner          => policy::delete
        {own, audit("delete policy")},
    POST   "/admin/policies/{name}/keys/{key}/regenerate"
                                                       Owner          => policy::regenerate
        {own, audit("regenerate policy key")},
    GET    "/admin/certificates"                       Owner          => authority::list
        {own},
    GET    "/admin/certificates/{name}"                Owner          => authority::get
        {own},
    PUT    "/admin/certificates/{name}"                Owner          => authority::put
        {own, audit("put certificate authority")},
    DELETE "/admin/certificates/{name}"                Owner          => authority::delete
        {own, audit("delete certificate authority")},
    POST   "/admin/certificates/{name}/verification-code"
                                                       Owner          => authority::new_code
        {own, audit("ask certificate authority for a proof")},
    POST   "/admin/certificates/{name}/verify"         Owner          => authority::verify
        {own, audit("verify certificate authority")},
    PUT    "/admin/certificates/{name}/crl"            Owner          => authority::put_crl
        {own, audit("put revocation list")},
}
