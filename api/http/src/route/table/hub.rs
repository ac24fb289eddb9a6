//! The routes below `/admin` that are about one hub.

use crate::route::row::routes;
use crate::route::{
    authority, backup, connection_info, endpoint_test, file, file_status, hub, hub_certificate,
    policy, route_test, routing, routing_dead_letters, routing_health, slot, standby, stream,
    transfer, whoami,
};

routes! {
    GET    "/admin/whoami"                             Authenticated  => whoami::get
        {any_customer, extension, at_standby, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/connection-info"                    ReadDevices    => connection_info::get
        ["host"] {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/streams"                            ManageTunnels  => stream::list
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    DELETE "/admin/streams/{stream}"                   ManageTunnels  => stream::close
        {extension, audit("close device stream"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/files"                              ReadFiles      => file::list
        ["prefix" "after" "max"] {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/files/{path}"                       ReadFiles      => file::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/files/{path}"                       WriteFiles     => file::put
        {extension, audit("put file"), bounds(Streamed, Unthrottled, Files)},
    DELETE "/admin/files/{path}"                       WriteFiles     => file::delete
        {extension, audit("delete file"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/files-status"                       ReadFileHealth => file_status::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/export"                             ExportDevices  => transfer::export
        ["excludeKeys"] {extension, audit("export"), bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/import"                             WriteDevices   => transfer::import
        ["firstLine" "keepGenerations" "dryRun" "buffer" "mergeTags" "idColumn" "force"]
        {extension, audit("import"), bounds(Streamed, PerItem, Identities)},
    GET    "/admin/backup/hub"                         ManageHub      => backup::hub
        {extension, at_standby, audit("back up settings"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/backup/record"                      ManageHub      => backup::record
        ["lineage" "origin"] {extension, at_standby, audit("back up settings"), bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/backup/hold"                        ManageHub      => backup::hold
        ["id" "seconds"] {extension, at_standby, audit("hold files for a backup"), bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/backup/partitions/{p}/files"        ManageHub      => backup::files
        ["contents"] {extension, at_standby, audit("back up files"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/backup/partitions/{p}/rows"         ManageHub      => backup::rows
        ["exact" "noEventIndex"] {extension, at_standby, audit("back up partition"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/backup/partitions/{p}/log"          ManageHub      => slot::log
        ["slot" "timeline" "from" "wait" "previous" "hash"]
        {extension, at_standby, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/backup/slots"                       ManageHub      => slot::list
        {extension, at_standby, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/backup/slots/{name}"                ManageHub      => slot::get
        {extension, at_standby, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/backup/slots/{name}"                ManageHub      => slot::put
        {extension, at_standby, audit("put backup slot"), bounds(Buffered, Unthrottled, Slots)},
    DELETE "/admin/backup/slots/{name}"                ManageHub      => slot::delete
        {extension, at_standby, audit("delete backup slot"), bounds(NoBody, Unthrottled, NoGrowth)},
    DELETE "/admin/backup/warning"                     ManageHub      => slot::dismiss
        {extension, at_standby, audit("dismiss missing backup slot"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/backup/partitions/{p}/events"       ManageHub      => backup::events
        ["packs" "from" "to"] {extension, at_standby, audit("back up events"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/hub"                                ManageHub      => hub::get
        {extension, at_standby, bounds(NoBody, Unthrottled, NoGrowth)},
    PATCH  "/admin/hub"                                ManageHub      => hub::patch ["force" "dryRun"]
        {extension, at_standby, audit("change settings"), bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/hub/certificate"                    ManageHub      => hub_certificate::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/hub/served-certificate"             ManageHub      => hub_certificate::get_served
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/hub/certificate"                    ManageHub      => hub_certificate::put
        {extension, audit("put hub certificate"), bounds(Buffered, Unthrottled, Documents)},
    DELETE "/admin/hub/certificate"                    ManageHub      => hub_certificate::delete
        {extension, audit("delete hub certificate"), bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/hub/standby"                        ManageHub      => standby::get
        ["peer"] {extension, at_standby, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/hub/standby"                        ManageHub      => standby::register
        {extension, audit("register standby"), bounds(Buffered, Unthrottled, Slots)},
    POST   "/admin/hub/standby/peer"                   ManageHub      => standby::serve_peer
        {extension, at_standby, bounds(Buffered, Unthrottled, NoGrowth)},
    POST   "/admin/hub/standby/events/{p}"             ManageHub      => standby::events
        {extension, audit("back up events"), bounds(Buffered, Unthrottled, NoGrowth)},
    POST   "/admin/hub/demote"                         ManageHub      => standby::demote
        {extension, at_standby, audit("demote site"), bounds(Buffered, Unthrottled, NoGrowth)},
    POST   "/admin/hub/confirm"                        ManageHub      => standby::confirm
        {extension, at_standby, audit("confirm site"), bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/routing"                            ManageHub      => routing::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/routing"                            ManageHub      => routing::put
        ["dryRun"] {extension, audit("change routing"), bounds(Buffered, Unthrottled, Documents)},
    GET    "/admin/routing/health"                     ReadRoutingHealth => routing_health::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/routing/endpoints/{name}/test"      ManageHub      => endpoint_test::run
        ["send"] {extension, audit("test endpoint"), bounds(Buffered, Unthrottled, NoGrowth)},
    POST   "/admin/routing/endpoints/{name}/skip"      ManageHub      => routing_dead_letters::skip
        ["event"] {extension, audit("skip routed event"), bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/routing/endpoints/{name}/deadLetters"
                                                       ManageHub      => routing_dead_letters::list
        ["from"] {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/routing/endpoints/{name}/deadLetters/resend"
                                                       ManageHub      => routing_dead_letters::resend
        ["event"] {extension, audit("resend dead letters of endpoint"), bounds(Buffered, Unthrottled, NoGrowth)},
    POST   "/admin/routing/routes/$testnew"            ManageHub      => route_test::one
        {extension, bounds(Buffered, Unthrottled, NoGrowth)},
    POST   "/admin/routing/routes/$testall"            ManageHub      => route_test::all
        {extension, bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/policies"                           ManageHub      => policy::list
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/policies/{name}"                    ManageHub      => policy::get
        {extension, audit("read policy keys"), bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/policies/{name}"                    ManageHub      => policy::put
        {extension, audit("put policy"), bounds(Buffered, Unthrottled, Documents)},
    DELETE "/admin/policies/{name}"                    ManageHub      => policy::delete
        {extension, audit("delete policy"), bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/policies/{name}/keys/{key}/regenerate"
                                                       ManageHub      => policy::regenerate
        {extension, audit("regenerate policy key"), bounds(Buffered, Unthrottled, NoGrowth)},
    GET    "/admin/certificates"                       ManageHub      => authority::list
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    GET    "/admin/certificates/{name}"                ManageHub      => authority::get
        {extension, bounds(NoBody, Unthrottled, NoGrowth)},
    PUT    "/admin/certificates/{name}"                ManageHub      => authority::put
        {extension, audit("put certificate authority"), bounds(Buffered, Unthrottled, Documents)},
    DELETE "/admin/certificates/{name}"                ManageHub      => authority::delete
        {extension, audit("delete certificate authority"), bounds(NoBody, Unthrottled, NoGrowth)},
    POST   "/admin/certificates/{name}/verification-code"
                                                       ManageHub      => authority::new_code
        {extension, audit("ask certificate authority for a proof"), bounds(Buffered, Unthrottled, NoGrowth)},
    POST   "/admin/certificates/{name}/verify"         ManageHub      => authority::verify
        {extension, audit("verify certificate authority"), bounds(Buffered, Unthrottled, NoGrowth)},
    PUT    "/admin/certificates/{name}/crl"            ManageHub      => authority::put_crl
        {extension, audit("put revocation list"), bounds(Buffered, Unthrottled, Documents)},
}
