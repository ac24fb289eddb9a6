# shellcheck shell=bash
# Assertions for the tests that are shell scripts.

fail() {
  echo "FAILED: $*" >&2
  exit 1
}

eventually() { # command...
  local deadline=$((SECONDS + ${timeout_seconds:-90})) output
  until output=$("$@" 2>&1 3>&1); do
    [ "$SECONDS" -lt "$deadline" ] || fail "timed out: $output"
    sleep 1
  done
  echo "$output"
}

prints() { # pattern, command...
  local output
  output=$("${@:2}" 2>&1) || fail "$output"
  echo "$output"
  grep -Eq "$1" <<<"$output" || fail "expected: $1"
}

refuses() { # pattern, command...
  local output
  output=$("${@:2}" 2>&1) && fail "not refused: $output"
  echo "$output"
  grep -Eq "$1" <<<"$output" || fail "expected: $1"
}

quietly() { # command...
  prints '' "$@" >/dev/null
}

# The caller sets $started to the time at which the test began.
run_steps() { # step...
  for step; do
    printf '\n=== %s (at %d s)\n' "${step//_/ }" $((EPOCHSECONDS - started))
    "$step"
  done
}
