//! The routes below `/admin` that are about one hub.

use crate::route::row::routes;
use crate::route::{
    authority, backup, file, file_status, hub, hub_certificate, policy, route_test, routing,
    routing_dead_letters, routing_health, slot, stream, transfer, whoami,
};

routes! {
    GET    "/admin/whoami"                             Authenticated  => whoami::get
        {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/streams"                            ManageTunnels  => stream::list
        {own, bounds(Empty, Exempt, Nothing)},
    DELETE "/admin/streams/{stream}"                   ManageTunnels  => stream::close
        {own, audit("close device stream"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/files"                              ReadFiles      => file::list
        ["prefix" "after" "max"] {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/files/{path}"                       ReadFiles      => file::get
        {own, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/files/{path}"                       WriteFiles     => file::put
        {own, audit("put file"), bounds(Streamed, Exempt, Files)},
    DELETE "/admin/files/{path}"                       WriteFiles     => file::delete
        {own, audit("delete file"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/files-status"                       ReadFileHealth => file_status::get
        {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/export"                             ExportDevices  => transfer::export
        ["excludeKeys"] {own, audit("export"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/import"                             WriteDevices   => transfer::import
        ["firstLine"] {own, audit("import"), bounds(Streamed, PerItem, Identities)},
    GET    "/admin/backup/hub"                         ManageHub      => backup::hub
        {own, audit("back up settings"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/record"                      ManageHub      => backup::record
        {own, audit("back up settings"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/backup/hold"                        ManageHub      => backup::hold
        ["id" "seconds"] {own, audit("hold files for a backup"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/backup/partitions/{p}/files"        ManageHub      => backup::files
        ["contents"] {own, audit("back up files"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/partitions/{p}/rows"         ManageHub      => backup::rows
        ["exact"] {own, audit("back up partition"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/partitions/{p}/log"          ManageHub      => slot::log
        ["slot" "timeline" "from" "wait"] {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/slots"                       ManageHub      => slot::list
        {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/slots/{name}"                ManageHub      => slot::get
        {own, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/backup/slots/{name}"                ManageHub      => slot::put
        {own, audit("put backup slot"), bounds(Buffered, Exempt, Slots)},
    DELETE "/admin/backup/slots/{name}"                ManageHub      => slot::delete
        {own, audit("delete backup slot"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/partitions/{p}/events"       ManageHub      => backup::events
        ["from" "to"] {own, audit("back up events"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/hub"                                ManageHub      => hub::get
        {own, bounds(Empty, Exempt, Nothing)},
    PATCH  "/admin/hub"                                ManageHub      => hub::patch ["force"]
        {own, audit("change settings"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/hub/certificate"                    ManageHub      => hub_certificate::get
        {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/hub/served-certificate"             ManageHub      => hub_certificate::get_served
        {own, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/hub/certificate"                    ManageHub      => hub_certificate::put
        {own, audit("put hub certificate"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/hub/certificate"                    ManageHub      => hub_certificate::delete
        {own, audit("delete hub certificate"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/routing"                            ManageHub      => routing::get
        {own, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/routing"                            ManageHub      => routing::put
        {own, audit("change routing"), bounds(Buffered, Exempt, Documents)},
    GET    "/admin/routing/health"                     ReadRoutingHealth => routing_health::get
        {own, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/routing/endpoints/{name}/skip"      ManageHub      => routing_dead_letters::skip
        ["event"] {own, audit("skip routed event"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/routing/endpoints/{name}/deadLetters"
                                                       ManageHub      => routing_dead_letters::list
        ["from"] {own, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/routing/endpoints/{name}/deadLetters/resend"
                                                       ManageHub      => routing_dead_letters::resend
        ["event"] {own, audit("resend dead letters of endpoint"), bounds(Buffered, Exempt, Nothing)},
    POST   "/admin/routing/routes/$testnew"            ManageHub      => route_test::one
        {own, bounds(Buffered, Exempt, Nothing)},
    POST   "/admin/routing/routes/$testall"            ManageHub      => route_test::all
        {own, bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/policies"                           ManageHub      => policy::list
        {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/policies/{name}"                    ManageHub      => policy::get
        {own, audit("read policy keys"), bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/policies/{name}"                    ManageHub      => policy::put
        {own, audit("put policy"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/policies/{name}"                    ManageHub      => policy::delete
        {own, audit("delete policy"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/policies/{name}/keys/{key}/regenerate"
                                                       ManageHub      => policy::regenerate
        {own, audit("regenerate policy key"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/certificates"                       ManageHub      => authority::list
        {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/certificates/{name}"                ManageHub      => authority::get
        {own, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/certificates/{name}"                ManageHub      => authority::put
        {own, audit("put certificate authority"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/certificates/{name}"                ManageHub      => authority::delete
        {own, audit("delete certificate authority"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/certificates/{name}/verification-code"
                                                       ManageHub      => authority::new_code
        {own, audit("ask certificate authority for a proof"), bounds(Buffered, Exempt, Nothing)},
    POST   "/admin/certificates/{name}/verify"         ManageHub      => authority::verify
        {own, audit("verify certificate authority"), bounds(Buffered, Exempt, Nothing)},
    PUT    "/admin/certificates/{name}/crl"            ManageHub      => authority::put_crl
        {own, audit("put revocation list"), bounds(Buffered, Exempt, Documents)},
}
