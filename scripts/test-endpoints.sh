#!/usr/bin/env bash
# Routes messages to every kind of real server, and kills leaders and servers meanwhile. The servers that Debian
# lacks are installed in the cache: MinIO and RabbitMQ 4 from conda-forge, Azurite with the npm SDKs, and
# Apache Kafka with Maven. Go builds later releases of NATS and Alertmanager.
set -euo pipefail
cd "$(dirname "$0")/.."

servers=${ROOST_CACHE:-$HOME/.cache/roost}/servers
if [ ! -x "$servers/conda/bin/minio" ] || [ ! -x "$servers/conda/bin/rabbitmq-server" ]; then
  command -v micromamba >/dev/null || { echo "error: please install micromamba, which fetches MinIO and RabbitMQ 4" >&2; exit 1; }
  micromamba create --yes --quiet --prefix "$servers/conda" --channel conda-forge minio-server 'rabbitmq-server>=4'
fi
scripts/kafka-env.sh >/dev/null

# Builds a program, and names it after its major and minor version, as in `nats-server-2.10`.
go_install() { # NAME PACKAGE VERSION
  local program=$servers/go/$1-${3%.*}
  [ ! -x "$program" ] || return 0
  command -v go >/dev/null || { echo "error: please install Go, which builds $1 $3" >&2; exit 1; }
  CGO_ENABLED=0 GOBIN=$servers/go nice go install "$2@v$3"
  mv "$servers/go/$1" "$program"
}
for version in 2.10.29 2.11.17 2.15.4; do
  go_install nats-server github.com/nats-io/nats-server/v2 "$version"
done
go_install alertmanager github.com/prometheus/alertmanager/cmd/alertmanager 0.28.1

[ -n "${ROOST_BINARY:-}" ] || scripts/build.sh --dev
export ROOST_TARGETS=${ROOST_TARGETS:-all} PATH=$PATH:$servers/conda/bin:$servers/go
scripts/it.sh it --nocapture routes:: routed_ files::object_store point_in_time:: archive_store::
scripts/it.sh it --nocapture --ignored routes::alertmanager:: routes::acknowledgements::
scripts/it.sh routes --nocapture
python3 tests/endpoints/kafka.py "${ROOST_BINARY:-roost}"
