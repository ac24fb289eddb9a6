#!/usr/bin/env bash
# Routes messages to every kind of real server, and kills leaders and servers meanwhile. The servers that Debian
# lacks are installed in the cache: MinIO and RabbitMQ 4 from conda-forge, Azurite with the npm SDKs, and
# Apache Kafka with Maven.
set -euo pipefail
cd "$(dirname "$0")/.."

servers=${ROOST_CACHE:-$HOME/.cache/roost}/servers
if [ ! -x "$servers/conda/bin/minio" ] || [ ! -x "$servers/conda/bin/rabbitmq-server" ]; then
  command -v micromamba >/dev/null || { echo "error: please install micromamba, which fetches MinIO and RabbitMQ 4" >&2; exit 1; }
  micromamba create --yes --quiet --prefix "$servers/conda" --channel conda-forge minio-server 'rabbitmq-server>=4'
fi
scripts/kafka-env.sh >/dev/null

[ -n "${ROOST_BINARY:-}" ] || scripts/build.sh --dev
export ROOST_TARGETS=${ROOST_TARGETS:-all} PATH=$PATH:$servers/conda/bin
scripts/it.sh it --nocapture routes:: routed_ files::object_store point_in_time:: archive_store::
scripts/it.sh it --nocapture --ignored routes::alertmanager::
scripts/it.sh routes --nocapture
python3 tests/endpoints/kafka.py "${ROOST_BINARY:-roost}"
