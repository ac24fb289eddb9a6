//! The routes below `/admin` that are about one hub.

use crate::route::row::routes;
use crate::route::{
    authority, backup, file, file_status, hub, hub_certificate, policy, route_test, routing,
    routing_dead_letters, routing_health, stream, transfer, whoami,
};

routes! {
    GET    "/admin/whoami"                             Authenticated  => whoami::get
        {own},
    GET    "/admin/streams"                            ManageTunnels  => stream::list
        {own},
    DELETE "/admin/streams/{stream}"                   ManageTunnels  => stream::close
        {own, audit("close device stream"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/files"                              ReadFiles      => file::list
        ["prefix" "after" "max"] {own},
    GET    "/admin/files/{path}"                       ReadFiles      => file::get
        {own},
    PUT    "/admin/files/{path}"                       WriteFiles     => file::put
        {own, audit("put file")},
    DELETE "/admin/files/{path}"                       WriteFiles     => file::delete
        {own, audit("delete file"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/files-status"                       ReadFileHealth => file_status::get
        {own},
    GET    "/admin/export"                             ExportDevices  => transfer::export
        ["excludeKeys"] {own, audit("export")},
    POST   "/admin/import"                             WriteDevices   => transfer::import
        ["firstLine"] {own, audit("import")},
    GET    "/admin/backup/hub"                         ManageHub      => backup::hub
        {own, audit("back up settings")},
    GET    "/admin/backup/record"                      ManageHub      => backup::record
        {own, audit("back up settings")},
    POST   "/admin/backup/hold"                        ManageHub      => backup::hold
        ["id" "seconds"] {own, audit("hold files for a backup")},
    GET    "/admin/backup/partitions/{p}/files"        ManageHub      => backup::files
        ["contents"] {own, audit("back up files")},
    GET    "/admin/backup/partitions/{p}/rows"         ManageHub      => backup::rows
        {own, audit("back up partition")},
    GET    "/admin/backup/partitions/{p}/events"       ManageHub      => backup::events
        ["from" "to"] {own, audit("back up events")},
    GET    "/admin/hub"                                ManageHub      => hub::get
        {own},
    PATCH  "/admin/hub"                                ManageHub      => hub::patch ["force"]
        {own, audit("change settings")},
    GET    "/admin/hub/certificate"                    ManageHub      => hub_certificate::get
        {own},
    PUT    "/admin/hub/certificate"                    ManageHub      => hub_certificate::put
        {own, audit("put hub certificate")},
    DELETE "/admin/hub/certificate"                    ManageHub      => hub_certificate::delete
        {own, audit("delete hub certificate"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/routing"                            ManageHub      => routing::get
        {own},
    PUT    "/admin/routing"                            ManageHub      => routing::put
        {own, audit("change routing")},
    GET    "/admin/routing/health"                     ReadRoutingHealth => routing_health::get
        {own},
    POST   "/admin/routing/endpoints/{name}/skip"      ManageHub      => routing_dead_letters::skip
        ["event"] {own, audit("skip routed event")},
    GET    "/admin/routing/endpoints/{name}/deadLetters"
                                                       ManageHub      => routing_dead_letters::list
        ["from"] {own},
    POST   "/admin/routing/endpoints/{name}/deadLetters/resend"
                                                       ManageHub      => routing_dead_letters::resend
        ["event"] {own, audit("resend dead letters of endpoint")},
    POST   "/admin/routing/routes/$testnew"            ManageHub      => route_test::one
        {own},
    POST   "/admin/routing/routes/$testall"            ManageHub      => route_test::all
        {own},
    GET    "/admin/policies"                           ManageHub      => policy::list
        {own},
    GET    "/admin/policies/{name}"                    ManageHub      => policy::get
        {own, audit("read policy keys")},
    PUT    "/admin/policies/{name}"                    ManageHub      => policy::put
        {own, audit("put policy")},
    DELETE "/admin/policies/{name}"                    ManageHub      => policy::delete
        {own, audit("delete policy"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/policies/{name}/keys/{key}/regenerate"
                                                       ManageHub      => policy::regenerate
        {own, audit("regenerate policy key")},
    GET    "/admin/certificates"                       ManageHub      => authority::list
        {own},
    GET    "/admin/certificates/{name}"                ManageHub      => authority::get
        {own},
    PUT    "/admin/certificates/{name}"                ManageHub      => authority::put
        {own, audit("put certificate authority")},
    DELETE "/admin/certificates/{name}"                ManageHub      => authority::delete
        {own, audit("delete certificate authority"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/certificates/{name}/verification-code"
                                                       ManageHub      => authority::new_code
        {own, audit("ask certificate authority for a proof")},
    POST   "/admin/certificates/{name}/verify"         ManageHub      => authority::verify
        {own, audit("verify certificate authority")},
    PUT    "/admin/certificates/{name}/crl"            ManageHub      => authority::put_crl
        {own, audit("put revocation list")},
}
