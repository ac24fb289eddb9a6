//! The routes below `/admin` that are about one hub.

use crate::route::row::routes;
use crate::route::{
    authority, backup, connection_info, endpoint_test, file, file_status, hub, hub_certificate,
    policy, route_test, routing, routing_dead_letters, routing_health, slot, standby, stream,
    transfer, whoami,
};

routes! {
    GET    "/admin/whoami"                             Authenticated  => whoami::get
        {extension, at_standby, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/connection-info"                    ReadDevices    => connection_info::get
        ["host"] {extension, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/streams"                            ManageTunnels  => stream::list
        {extension, bounds(Empty, Exempt, Nothing)},
    DELETE "/admin/streams/{stream}"                   ManageTunnels  => stream::close
        {extension, audit("close device stream"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/files"                              ReadFiles      => file::list
        ["prefix" "after" "max"] {extension, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/files/{path}"                       ReadFiles      => file::get
        {extension, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/files/{path}"                       WriteFiles     => file::put
        {extension, audit("put file"), bounds(Streamed, Exempt, Files)},
    DELETE "/admin/files/{path}"                       WriteFiles     => file::delete
        {extension, audit("delete file"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/files-status"                       ReadFileHealth => file_status::get
        {extension, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/export"                             ExportDevices  => transfer::export
        ["excludeKeys"] {extension, audit("export"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/import"                             WriteDevices   => transfer::import
        ["firstLine" "keepGenerations" "dryRun" "buffer"]
        {extension, audit("import"), bounds(Streamed, PerItem, Identities)},
    GET    "/admin/backup/hub"                         ManageHub      => backup::hub
        {extension, at_standby, audit("back up settings"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/record"                      ManageHub      => backup::record
        ["lineage"] {extension, at_standby, audit("back up settings"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/backup/hold"                        ManageHub      => backup::hold
        ["id" "seconds"] {extension, at_standby, audit("hold files for a backup"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/backup/partitions/{p}/files"        ManageHub      => backup::files
        ["contents"] {extension, at_standby, audit("back up files"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/partitions/{p}/rows"         ManageHub      => backup::rows
        ["exact"] {extension, at_standby, audit("back up partition"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/partitions/{p}/log"          ManageHub      => slot::log
        ["slot" "timeline" "from" "wait"] {extension, at_standby, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/slots"                       ManageHub      => slot::list
        {extension, at_standby, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/slots/{name}"                ManageHub      => slot::get
        {extension, at_standby, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/backup/slots/{name}"                ManageHub      => slot::put
        {extension, at_standby, audit("put backup slot"), bounds(Buffered, Exempt, Slots)},
    DELETE "/admin/backup/slots/{name}"                ManageHub      => slot::delete
        {extension, at_standby, audit("delete backup slot"), bounds(Empty, Exempt, Nothing)},
    DELETE "/admin/backup/warning"                     ManageHub      => slot::dismiss
        {extension, at_standby, audit("dismiss missing backup slot"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/backup/partitions/{p}/events"       ManageHub      => backup::events
        ["from" "to"] {extension, at_standby, audit("back up events"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/hub"                                ManageHub      => hub::get
        {extension, at_standby, bounds(Empty, Exempt, Nothing)},
    PATCH  "/admin/hub"                                ManageHub      => hub::patch ["force"]
        {extension, at_standby, audit("change settings"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/hub/certificate"                    ManageHub      => hub_certificate::get
        {extension, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/hub/served-certificate"             ManageHub      => hub_certificate::get_served
        {extension, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/hub/certificate"                    ManageHub      => hub_certificate::put
        {extension, audit("put hub certificate"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/hub/certificate"                    ManageHub      => hub_certificate::delete
        {extension, audit("delete hub certificate"), bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/hub/standby"                        ManageHub      => standby::register
        {extension, audit("register standby"), bounds(Buffered, Exempt, Slots)},
    POST   "/admin/hub/standby/peer"                   ManageHub      => standby::serve_peer
        {extension, at_standby, bounds(Buffered, Exempt, Nothing)},
    POST   "/admin/hub/demote"                         ManageHub      => standby::demote
        {extension, at_standby, audit("demote site"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/routing"                            ManageHub      => routing::get
        {extension, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/routing"                            ManageHub      => routing::put
        {extension, audit("change routing"), bounds(Buffered, Exempt, Documents)},
    GET    "/admin/routing/health"                     ReadRoutingHealth => routing_health::get
        {extension, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/routing/endpoints/{name}/test"      ManageHub      => endpoint_test::run
        ["send"] {extension, audit("test endpoint"), bounds(Buffered, Exempt, Nothing)},
    POST   "/admin/routing/endpoints/{name}/skip"      ManageHub      => routing_dead_letters::skip
        ["event"] {extension, audit("skip routed event"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/routing/endpoints/{name}/deadLetters"
                                                       ManageHub      => routing_dead_letters::list
        ["from"] {extension, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/routing/endpoints/{name}/deadLetters/resend"
                                                       ManageHub      => routing_dead_letters::resend
        ["event"] {extension, audit("resend dead letters of endpoint"), bounds(Buffered, Exempt, Nothing)},
    POST   "/admin/routing/routes/$testnew"            ManageHub      => route_test::one
        {extension, bounds(Buffered, Exempt, Nothing)},
    POST   "/admin/routing/routes/$testall"            ManageHub      => route_test::all
        {extension, bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/policies"                           ManageHub      => policy::list
        {extension, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/policies/{name}"                    ManageHub      => policy::get
        {extension, audit("read policy keys"), bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/policies/{name}"                    ManageHub      => policy::put
        {extension, audit("put policy"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/policies/{name}"                    ManageHub      => policy::delete
        {extension, audit("delete policy"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/policies/{name}/keys/{key}/regenerate"
                                                       ManageHub      => policy::regenerate
        {extension, audit("regenerate policy key"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/certificates"                       ManageHub      => authority::list
        {extension, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/certificates/{name}"                ManageHub      => authority::get
        {extension, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/certificates/{name}"                ManageHub      => authority::put
        {extension, audit("put certificate authority"), bounds(Buffered, Exempt, Documents)},
    DELETE "/admin/certificates/{name}"                ManageHub      => authority::delete
        {extension, audit("delete certificate authority"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/certificates/{name}/verification-code"
                                                       ManageHub      => authority::new_code
        {extension, audit("ask certificate authority for a proof"), bounds(Buffered, Exempt, Nothing)},
    POST   "/admin/certificates/{name}/verify"         ManageHub      => authority::verify
        {extension, audit("verify certificate authority"), bounds(Buffered, Exempt, Nothing)},
    PUT    "/admin/certificates/{name}/crl"            ManageHub      => authority::put_crl
        {extension, audit("put revocation list"), bounds(Buffered, Exempt, Documents)},
}
