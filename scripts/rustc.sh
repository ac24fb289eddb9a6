#!/usr/bin/env bash
# Wraps rustc for the workspace's crates, to make two choices that a profile cannot make.
#
# Test programs are compiled without optimization, because they take far longer to optimize than to run.
#
# A crate's first compilation is not incremental, unless CARGO_INCREMENTAL=1. Incremental compilation splits a crate
# into 256 codegen units, copies inline functions into each, and optimizes them twice, before and after ThinLTO. That
# pays only when the crate is compiled again. With NEVER_INCREMENTAL=1, every compilation is treated as the first.
#
# Cargo includes the path of this file in its artifact names, so checkouts that share a cache share only dependencies.
previous='' name='' suffix='' folder='' level=0 incremental='' extra=()
other_arguments=()
for argument; do
  case $previous:$argument in
    --crate-name:*) name=$argument ;;
    --out-dir:*) folder=$argument ;;
    -C:extra-filename=*) suffix=${argument#*=} ;;
    -C:opt-level=*) level=${argument#*=} ;;
    *:--test) extra=(-Copt-level=0) ;;
  esac
  if [[ $previous:$argument == -C:incremental=* ]]; then
    incremental=1
    unset 'other_arguments[-1]'
  else
    other_arguments+=("$argument")
  fi
  previous=$argument
done

# Each compilation leaves a list of its sources in the .d file.
if [[ -z $incremental || ${CARGO_INCREMENTAL:-} = 1 || (-e $folder/$name$suffix.d && -z ${NEVER_INCREMENTAL:-}) ]]; then
  exec "$@" "${extra[@]}"
fi
if [ "$level" != 0 ] && [ "${#extra[@]}" = 0 ]; then
  extra=(-Ccodegen-units=1)
fi
exec "${other_arguments[@]}" "${extra[@]}"
