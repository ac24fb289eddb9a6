# shellcheck shell=bash
# A private Podman for test-containers.sh and test-kubernetes.sh. It runs in namespaces of its own, without a route to
# the host or anywhere else, and keeps its files in $work.

base_image=localhost/debian

install_packages() { # package...
  dpkg-query --status "$@" >/dev/null 2>&1 || "$scripts/install-packages.sh" "$@"
}

install_engine() {
  install_packages podman runc netavark aardvark-dns catatonit iptables dpkg-dev curl openssl
}

install_compose() {
  "$scripts/tool.sh" docker-compose
}

# The builds cannot reach a mirror, so the base image gets a repository with the packages that they install.
download_packages() {
  local apt=(-o "Dir::State::status=$base/var/lib/dpkg/status" -o "Dir::Cache::archives=$work/base/srv/packages")
  mkdir -p "$work"/base/{srv/packages/partial,etc/apt}
  apt-get install "${apt[@]}" -o Debug::NoLocking=1 -o APT::Sandbox::User=root -qq --download-only \
    --no-install-recommends ca-certificates haproxy
  (cd "$work/base/srv/packages" && dpkg-scanpackages . >Packages)
  echo 'deb [trusted=yes] file:/srv/packages ./' >"$work/base/etc/apt/sources.list"
}

# Runs a command as process 1 of new namespaces, so that no container outlives it.
isolated() { # command...
  local namespaces=(--net --mount --pid)
  [ -z "$(findmnt -t cgroup)" ] || namespaces+=(--cgroup)
  unshare "${namespaces[@]}" --fork --kill-child --mount-proc "$@"
}

# With control groups of version 1, keeps the containers below the caller's groups, and so within its limits.
mount_control_groups() {
  local target type options
  [ -n "$(findmnt -t cgroup)" ] || return 0
  while read -r target type options; do
    umount "$target"
    mount -t "$type" -o "$options" "$type" "$target"
  done <<<"$(findmnt -rn -t cgroup,cgroup2 -o TARGET,FSTYPE,FS-OPTIONS)"
}

start_engine() {
  mount_control_groups
  mount -t tmpfs tmpfs /run
  mount -t tmpfs tmpfs /dev/shm
  mkdir -p /var/lib/containers "$work"/{storage,docker}
  echo '{}' >"$work/docker/config.json"
  mount --bind "$work/storage" /var/lib/containers
  ip link set lo up
  cat >"$work/containers.conf" <<CONFIG
[containers]
# Podman's defaults may exceed the limits of the caller.
default_ulimits = ["nofile=$(ulimit -Hn):$(ulimit -Hn)", "nproc=4096:4096"]
[engine]
runtime = "runc"
cgroup_manager = "cgroupfs"
events_logger = "file"
[network]
network_backend = "netavark"
network_config_dir = "$work/networks"
CONFIG
  export CONTAINERS_CONF=$work/containers.conf STORAGE_DRIVER=overlay DISABLE_HC_SYSTEMD=true
}

# The API that Compose uses.
start_service() {
  compose_program=$("$scripts/tool.sh" docker-compose)
  export DOCKER_HOST=unix:///run/podman.sock DOCKER_CONFIG=$work/docker DOCKER_BUILDKIT=0
  podman system service --time 0 "$DOCKER_HOST" >"$work/podman.log" 2>&1 &
  eventually podman --url "$DOCKER_HOST" version
  run_health_checks >/dev/null 2>&1 &
}

# Podman leaves the schedule of health checks to systemd, which it cannot reach from here.
run_health_checks() {
  local container
  while sleep 2; do
    for container in $(podman ps --quiet --filter status=running); do
      podman healthcheck run "$container" || true
    done
  done
}

# Without curl, like Debian's own images.
import_base_image() {
  tar -cf - --exclude ./usr/bin/curl --exclude ./etc/apt/sources.list --exclude './var/cache/apt/*' \
    --exclude './var/lib/apt/lists/*' -C "$base" . -C "$work/base" srv/packages etc/apt/sources.list >"$work/base.tar"
  podman import --quiet --change ENV=PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin \
    "$work/base.tar" "$base_image"
  rm "$work/base.tar"
}

# Removes the empty groups that Podman and containerd leave. Call it outside of the namespaces, when their processes
# have ended.
remove_control_groups() {
  find /sys/fs/cgroup -depth -type d \( -path '*/libpod_parent*' -o -path '*/k8s.io*' \) -delete 2>/dev/null || true
}

compose() {
  "$compose_program" --ansi never --progress quiet "$@" </dev/null
}
