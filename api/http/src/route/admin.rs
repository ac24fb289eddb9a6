//! The routes of the cluster and of its hubs, which the operator calls.

mod address;
mod cluster;
mod healing;
mod hub_move;
mod hub_recovery;
mod hub_share;
mod hubs;

use super::row::routes;

routes! {
    GET    "/admin/cluster"                            Operator       => cluster::status
        ["hub"] {own, bounds(Empty, Exempt, Nothing)},
    GET    "/admin/cluster/partitions/{p}/checksums"   Operator       => cluster::compare
        ["hub"] {own, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/cluster/nodes"                      Operator       => cluster::join
        {own, audit("join node"), bounds(Buffered, Exempt, Cluster)},
    DELETE "/admin/cluster/nodes/{id}"                 Operator       => cluster::remove
        {own, audit("remove node"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/cluster/upgrade"                    Operator       => cluster::upgrade
        {own, audit("finish upgrade"), bounds(Buffered, Exempt, Nothing)},
    POST   "/admin/cluster/key"                        Operator       => cluster::replace_key
        {own, audit("replace cluster key"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/cluster/healing"                    Operator       => healing::get
        {own, bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/cluster/healing"                    Operator       => healing::put
        {own, audit("change self-healing"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/hubs"                               Operator       => hubs::list
        {own, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/hubs"                               Operator       => hubs::create
        {own, audit("create hub"), bounds(Buffered, Exempt, Cluster)},
    DELETE "/admin/hubs/{name}"                        Operator       => hubs::delete
        {own, audit("delete hub"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/restore"                            Operator       => hub_recovery::restore
        ["name" "nodes" "homes" "addresses" "pauseRoutes"]
        {own, audit("restore hub"), bounds(Streamed, Exempt, Cluster)},
    GET    "/admin/hubs/{name}/rescue"                 Operator       => hub_recovery::plan_rescue
        {own, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/hubs/{name}/rescue"                 Operator       => hub_recovery::rescue
        {own, audit("rescue hub"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/hubs/{name}/ceilings"               Operator       => hub_share::get_ceilings
        {own, bounds(Empty, Exempt, Nothing)},
    PATCH  "/admin/hubs/{name}/ceilings"               Operator       => hub_share::set_ceilings
        {own, audit("change ceilings"), bounds(Buffered, Exempt, Nothing)},
    DELETE "/admin/hubs/{name}/aliases/{alias}"        Operator       => hub_share::remove_alias
        {own, audit("remove alias"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/hubs/{name}/move"                   Operator       => hub_move::get
        {own, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/hubs/{name}/move"                   Operator       => hub_move::begin
        {own, audit("move hub"), bounds(Buffered, Exempt, Nothing)},
    DELETE "/admin/hubs/{name}/move"                   Operator       => hub_move::abort
        {own, audit("abort move"), bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/hubs/{name}/addresses/{ip}"         Operator       => address::add
        {own, audit("add address"), bounds(Buffered, Exempt, Cluster)},
    DELETE "/admin/hubs/{name}/addresses/{ip}"         Operator       => address::remove
        {own, audit("remove address"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/hubs/{name}/addresses/{ip}/move"    Operator       => address::relocate
        {own, audit("move address"), bounds(Buffered, Exempt, Nothing)},
    GET    "/admin/addresses"                          Operator       => address::list
        {own, bounds(Empty, Exempt, Nothing)},
    POST   "/admin/addresses/spread"                   Operator       => address::spread
        {own, audit("spread addresses"), bounds(Buffered, Exempt, Nothing)},
}
