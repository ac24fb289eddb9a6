# Sourced by the checks of `make test` that need a program of scripts/tool.sh.

# Sets $tool to the program's path. If this machine has no way to get it, the check ends with a line that the summary
# of `make test` repeats, except in continuous integration, where it fails.
find_tool() { # program, name of the check
  local status=0
  tool=$(scripts/tool.sh "$1") || status=$?
  if [ "$status" -eq 3 ] && [ -z "${CI:-}" ]; then
    echo "NOT RUN  $2: needs $1 or micromamba"
    exit 0
  fi
  [ "$status" -eq 0 ] || exit 1
}
