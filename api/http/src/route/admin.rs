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
        ["hub"] {own},
    GET    "/admin/cluster/partitions/{p}/checksums"   Operator       => cluster::compare
        ["hub"] {own},
    POST   "/admin/cluster/nodes"                      Operator       => cluster::join
        {own, audit("join node")},
    DELETE "/admin/cluster/nodes/{id}"                 Operator       => cluster::remove
        {own, audit("remove node"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/cluster/upgrade"                    Operator       => cluster::upgrade
        {own, audit("finish upgrade")},
    POST   "/admin/cluster/key"                        Operator       => cluster::replace_key
        {own, audit("replace cluster key")},
    GET    "/admin/cluster/healing"                    Operator       => healing::get
        {own},
    PUT    "/admin/cluster/healing"                    Operator       => healing::put
        {own, audit("change self-healing")},
    GET    "/admin/hubs"                               Operator       => hubs::list
        {own},
    POST   "/admin/hubs"                               Operator       => hubs::create
        {own, audit("create hub")},
    DELETE "/admin/hubs/{name}"                        Operator       => hubs::delete
        {own, audit("delete hub"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/restore"                            Operator       => hub_recovery::restore
        ["name" "nodes" "homes" "addresses" "pauseRoutes"] {own, audit("restore hub")},
    GET    "/admin/hubs/{name}/rescue"                 Operator       => hub_recovery::plan_rescue
        {own},
    POST   "/admin/hubs/{name}/rescue"                 Operator       => hub_recovery::rescue
        {own, audit("rescue hub")},
    GET    "/admin/hubs/{name}/ceilings"               Operator       => hub_share::get_ceilings
        {own},
    PATCH  "/admin/hubs/{name}/ceilings"               Operator       => hub_share::set_ceilings
        {own, audit("change ceilings")},
    DELETE "/admin/hubs/{name}/aliases/{alias}"        Operator       => hub_share::remove_alias
        {own, audit("remove alias"), bounds(Empty, Exempt, Nothing)},
    GET    "/admin/hubs/{name}/move"                   Operator       => hub_move::get
        {own},
    POST   "/admin/hubs/{name}/move"                   Operator       => hub_move::begin
        {own, audit("move hub")},
    DELETE "/admin/hubs/{name}/move"                   Operator       => hub_move::abort
        {own, audit("abort move"), bounds(Empty, Exempt, Nothing)},
    PUT    "/admin/hubs/{name}/addresses/{ip}"         Operator       => address::add
        {own, audit("add address")},
    DELETE "/admin/hubs/{name}/addresses/{ip}"         Operator       => address::remove
        {own, audit("remove address"), bounds(Empty, Exempt, Nothing)},
    POST   "/admin/hubs/{name}/addresses/{ip}/move"    Operator       => address::relocate
        {own, audit("move address")},
    GET    "/admin/addresses"                          Operator       => address::list
        {own},
    POST   "/admin/addresses/spread"                   Operator       => address::spread
        {own, audit("spread addresses")},
}
