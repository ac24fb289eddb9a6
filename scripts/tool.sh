#!/usr/bin/env bash
# Prints the path of a program that Debian 12 lacks: scripts/tool.sh NAME
#
# A program that is already installed is preferred. Otherwise micromamba installs it in the cache, from conda-forge.
# The exit status is 3 if there is neither, and 1 if the installation fails.
set -euo pipefail

name=${1:-}
program=$name
alternative=
installed=$(type -P "$name" || true)
case $name in
  actionlint) package=actionlint=1.7.12 alternative="put actionlint on the PATH" ;;
  cargo-deny) package=cargo-deny=0.19.0 alternative="run 'cargo install --locked cargo-deny@${package#*=}'" ;;
  docker-compose) # The one on the PATH may be Debian's Compose 1, which lacks `up --wait`.
    package=docker-compose=5.5.1 installed=${COMPOSE:-} alternative="set COMPOSE to the path of Compose 2 or newer"
    ;;
  # The parts of a Kubernetes must fit each other, so those on the PATH will not do.
  coredns) package=coredns=1.8.4 installed= ;;
  etcd) package=etcd=3.4.16 installed= ;;
  helm) package=kubernetes-helm=4.2.0 installed= ;;
  kubectl) package=kubernetes-client=1.34.3 installed= ;;
  kube-apiserver) package=kubernetes-server=1.34.3 installed= ;; # with the other servers, and the kubelet
  mdbook) package=mdbook=0.5.2 alternative="run 'cargo install --locked mdbook@${package#*=}'" ;;
  llvm-profdata) # It must read the profiles of this rustc, so the one on the PATH will not do.
    major=$(rustc -vV | sed -n 's/^LLVM version: \([0-9]*\).*/\1/p')
    package=llvm-tools-$major program=llvm-profdata-$major alternative="run 'rustup component add llvm-tools'"
    installed=$(rustc --print target-libdir)/../bin/llvm-profdata
    ;;
  *)
    echo "usage: scripts/tool.sh actionlint|cargo-deny|coredns|docker-compose|etcd|helm|kube-apiserver|kubectl|llvm-profdata|mdbook" >&2
    exit 2
    ;;
esac
[ ! -x "$installed" ] || exec echo "$installed"

cache=${ROOST_CACHE:-$HOME/.cache/roost}
prefix=$cache/${package/=/-}
mkdir -p "$cache"
exec 9>"$prefix.lock"
flock 9
if [ ! -x "$prefix/bin/$program" ]; then
  if ! command -v micromamba >/dev/null; then
    echo "$name is missing; ${alternative:+$alternative, or }install micromamba" >&2
    exit 3
  fi
  echo "installing $name in $prefix" >&2
  rm -rf "$prefix"
  micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$package" >&2 || exit 1
fi
echo "$prefix/bin/$program"
