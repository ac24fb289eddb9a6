#!/usr/bin/env bash
# Wraps rustc for the workspace's crates, to make the choices that a profile cannot make.
#
# Test programs are compiled without optimization, because they take far longer to optimize than to run. They are
# compiled by clippy, which lints each crate without a second pass; the test runner fails on their warnings.
#
# A crate's first compilation is not incremental, unless CARGO_INCREMENTAL=1. Incremental compilation splits a crate
# into 256 codegen units, copies inline functions into each, and optimizes them twice, before and after ThinLTO. That
# pays only when the crate is compiled again. With NEVER_INCREMENTAL=1, every compilation is treated as the first.
#
# If COMPILE_TIMES names a file, the seconds of each compilation are appended to it.
#
# Cargo includes the path of this file in its artifact names, so checkouts that share a cache share only dependencies.
previous='' name='' suffix='' folder='' level=0 incremental='' kind=''
not_incremental=()
for argument; do
  case $previous:$argument in
    --crate-name:*) name=$argument ;;
    --out-dir:*) folder=$argument ;;
    -C:extra-filename=*) suffix=${argument#*=} ;;
    -C:opt-level=*) level=${argument#*=} ;;
    *:--test) kind=tests ;;
  esac
  if [[ $previous:$argument == -C:incremental=* ]]; then
    incremental=1
    unset 'not_incremental[-1]'
  else
    not_incremental+=("$argument")
  fi
  previous=$argument
done

# Each compilation leaves a list of its sources in the .d file.
if [[ $incremental && ${CARGO_INCREMENTAL:-} != 1 && (! -e $folder/$name$suffix.d || ${NEVER_INCREMENTAL:-}) ]]; then
  set -- "${not_incremental[@]}"
  [[ $level == 0 || $kind ]] || set -- "$@" -Ccodegen-units=1
fi
if [[ $kind && $1 != clippy-driver ]]; then
  set -- clippy-driver "$@" -Copt-level=0 --cap-lints=warn
fi
[[ ${COMPILE_TIMES:-} && $folder ]] || exec "$@"
"$@" && echo "$SECONDS $name $kind" >>"$COMPILE_TIMES"
