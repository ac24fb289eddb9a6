#!/usr/bin/env bash
# Routes messages to every kind of real server, and kills leaders and servers meanwhile. The servers that Debian
# lacks are installed in the cache: MinIO and RabbitMQ 4 from conda-forge, Azurite from npm.
set -euo pipefail
cd "$(dirname "$0")/.."

servers=${ROOST_CACHE:-$HOME/.cache/roost}/servers
if [ ! -x "$servers/conda/bin/minio" ] || [ ! -x "$servers/conda/bin/rabbitmq-server" ]; then
  command -v micromamba >/dev/null || { echo "error: please install micromamba, which fetches MinIO and RabbitMQ 4" >&2; exit 1; }
  micromamba create --yes --quiet --prefix "$servers/conda" --channel conda-forge minio-server 'rabbitmq-server>=4'
fi
if [ ! -x "$servers/node_modules/.bin/azurite-blob" ]; then
  npm install --prefix "$servers" --no-audit --no-fund --ignore-scripts --loglevel=error azurite@3.35.0
fi

scripts/build.sh --test '*'
ROOST_PYTHON=$(scripts/python-env.sh)
export ROOST_PYTHON ROOST_BINARY=$PWD/roost ROOST_TARGETS=${ROOST_TARGETS:-all}
PATH=$PATH:$servers/conda/bin:$servers/node_modules/.bin \
  scripts/cargo.sh test --release --ignore-rust-version --workspace --test it --test routes -- --nocapture routes:: routed_
