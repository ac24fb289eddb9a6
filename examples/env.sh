# Points the examples at the hub of `make dev`, as the device thermostat-1. From the checkout's root:
#   . examples/env.sh
# shellcheck shell=sh

roost_data=$(realpath "${ROOST_DATA:-roost-data}")
dev_json() {
  python3 -c "import json, sys; print(json.load(sys.stdin)$1)" <"$roost_data/dev.json"
}

DEVICE_CONNECTION_STRING=$("${ROOST_BINARY:-./roost}" device connection-string "${DEVICE:-thermostat-1}")
OWNER_CONNECTION_STRING=$(dev_json "['connection_strings']['iothubowner']")
SERVICE_CONNECTION_STRING=$(dev_json "['connection_strings']['service']")
EVENTS_CONNECTION_STRING=$(dev_json "['event_hub']")
export DEVICE_CONNECTION_STRING OWNER_CONNECTION_STRING SERVICE_CONNECTION_STRING EVENTS_CONNECTION_STRING

# These make the SDKs trust the hub's CA. The first two replace the system's CAs, so install packages before.
export SSL_CERT_FILE="$roost_data/ca.pem" REQUESTS_CA_BUNDLE="$roost_data/ca.pem"
export NODE_EXTRA_CA_CERTS="$roost_data/ca.pem"
# The Node.js SDKs need this to reach a hub by its IP address.
export NODE_OPTIONS="--require \"$PWD/examples/node/ip-address.js\""

if [ -f examples/venv/bin/activate ]; then . examples/venv/bin/activate; fi

# The guides call the binary as `roost`. This comes last because activating the environment again resets PATH.
PATH="$(dirname "$(realpath -s "${ROOST_BINARY:-./roost}")"):$PATH"
