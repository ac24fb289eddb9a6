# Functions for the `run` script of a client. Sourcing this file changes to that script's folder.
# shellcheck shell=bash
set -euo pipefail
shopt -s inherit_errexit
cd "$(dirname "$0")"

root=$(cd ../../.. && pwd)
cache=${ROOST_CACHE:-$HOME/.cache/roost}/clients
export PYTHONDONTWRITEBYTECODE=1
export NODE_OPTIONS="--require \"$root/examples/node/ip-address.js\""

# Ends the script because the client cannot be installed. The summary lists it as not run.
unavailable() { # REASON
  echo "not run: $1" >&2
  exit 77
}

# Prints a folder in the cache that `COMMAND… FOLDER` has filled. The command runs once for each KEY.
cached() { # KEY COMMAND…
  local folder
  folder=$cache/$(basename "$PWD")-$(sha256sum <<<"$1" | cut -c1-12)
  if [ ! -f "$folder/ready" ]; then
    echo "installing into $folder" >&2
    rm -rf "$folder"
    mkdir -p "$cache"
    "${@:2}" "$folder" >&2
    touch "$folder/ready"
  fi
  echo "$folder"
}

conda_create() { # "PACKAGE…" FOLDER
  local packages
  read -ra packages <<<"$1"
  command -v micromamba >/dev/null || unavailable "please install micromamba, which fetches $1"
  nice micromamba create --yes --quiet --no-pyc --channel conda-forge --prefix "$2" "${packages[@]}"
}

python_create() { # VERSION FOLDER
  conda_create "python=$1 pip" "$2"
  nice "$2/bin/python" -m pip install --quiet --disable-pip-version-check --no-compile --prefer-binary -r requirements.txt
}

# Prints a Python interpreter that has the packages of the client's requirements.txt.
python_with_requirements() { # VERSION
  local folder
  folder=$(cached "python $1 $(cat requirements.txt)" python_create "$1")
  echo "$folder/bin/python"
}

# Prints a Node.js interpreter.
node_interpreter() { # VERSION
  local folder
  folder=$(cached "nodejs $1" conda_create "nodejs=$1")
  echo "$folder/bin/node"
}

# Prints the folder with the packages of the client's package-lock.json, for NODE_PATH.
node_modules() {
  nice "$root/scripts/node-env.sh" "$PWD"
}

# Starts an empty hub that ends with the script, and exports what clients need to reach and trust it.
start_hub() {
  work=$(mktemp -d)
  export ROOST_DATA=$work/data
  exec {hub_input}> >(exec "$HUB_BINARY" dev --nodes 1 --first-address "$HUB_ADDRESS" --until-stdin-closes >"$work/log" 2>&1)
  hub=$!
  trap 'kill "$hub" 2>/dev/null && wait "$hub" || true; rm -rf "$work"' EXIT
  until [ -s "$ROOST_DATA/dev.json" ]; do
    kill -0 "$hub" 2>/dev/null || { cat "$work/log" >&2; exit 1; }
    sleep 0.1
  done
  HUB_OWNER=$(grep -o 'HostName=[^"]*=iothubowner;[^"]*' "$ROOST_DATA/dev.json")
  export HUB_OWNER HUB_CA=$ROOST_DATA/ca.pem
  export REQUESTS_CA_BUNDLE=$HUB_CA SSL_CERT_FILE=$HUB_CA NODE_EXTRA_CA_CERTS=$HUB_CA
}
