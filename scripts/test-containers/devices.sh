# shellcheck shell=bash
# Devices that send all the time. $work/acknowledged/NAME has the numbers of a device's acknowledged messages.

devices=() # their process ids

connect_device() { # name, CA file
  local connection_string
  roost device create "$1"
  connection_string=$(roost device connection-string "$1")
  mkdir -p "$work/acknowledged"
  : >"$work/acknowledged/$1"
  "$python" -B "$scripts/test-containers/device.py" "$connection_string" "$2" >>"$work/acknowledged/$1" 2>>"$work/device.log" &
  devices+=($!)
}

has_lines() { # file, count
  [ "$(wc -l <"$1")" -ge "$2" ]
}

assert_devices_send() {
  local file
  for file in "$work"/acknowledged/*; do
    eventually has_lines "$file" $(($(wc -l <"$file") + 5)) >/dev/null
  done
}

has_all_events() { # command that prints the hub's events as JSON...
  local expected missing
  expected=$(cd "$work/acknowledged" && grep -H . -- * | sort)
  "$@" >"$work/events" || true
  missing=$(jq -rR 'fromjson? | .systemProperties["iothub-connection-device-id"] + ":" + (.bodyText | ltrimstr("number "))' \
    "$work/events" | sort -u | comm -13 - <(echo "$expected"))
  echo "$(wc -w <<<"$missing") of $(wc -w <<<"$expected") acknowledged messages are missing"
  [ -n "$expected" ] && [ -z "$missing" ]
}
