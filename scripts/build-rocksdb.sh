#!/usr/bin/env bash
# Compiles RocksDB once, from the sources inside the librocksdb-sys crate, into a cache that outlives
# checkouts, profiles and target directories. Prints the directory that holds librocksdb.a.
#
# The crate's own build script would compile the same 340 C++ files again for every profile and every
# clean target directory, and each file by itself: that takes eight times as long as twenty at a time,
# because most of the work is reading the same headers. RocksDB's own Makefile compiles all of them as
# one (unity.a), so its names do not clash.
#
# The sources in scripts/rocksdb-unused.txt are left out. The C API still refers to them, so a program links only if the
# linker drops unused functions, as rustc has it do. A program that needs one fails to link, with an undefined symbol.
# ROOST_COMPLETE_ROCKSDB=1 builds all sources, into another directory.
#
# Files with known faults are corrected first (scripts/correct-rocksdb.py). storage/engine/build.rs knows a corrected
# library by the sources in "corrected" beside it.
#
# If CARGO_BUILD_TARGET names another architecture, Debian's cross compiler for it is used, such as aarch64-linux-gnu-g++.
set -euo pipefail
cd "$(dirname "$0")/.."

cache=${ROOST_CACHE:-$HOME/.cache/roost}
manifest=$(cargo metadata --format-version 1 ${CI:+--locked})
crate_dir() {
  python3 -c '
import json, os, sys
for package in json.load(sys.stdin)["packages"]:
    if package["name"] == sys.argv[1]:
        print(os.path.dirname(package["manifest_path"]))
        break
else:
    sys.exit("error: the lock file names no " + sys.argv[1])
' "$1" <<<"$manifest"
}
source=$(crate_dir librocksdb-sys)
lz4=$(dirname "$(find "$(crate_dir lz4-sys)" -name lz4.h | head -n 1)")
zstd=$(crate_dir zstd-sys)/zstd/lib

flags="-std=c++20 -O2 -g0 -fPIC -DNDEBUG -DLZ4=1 -DZSTD=1 -DHAVE_ALIGNED_NEW -DHAVE_UINT128_EXTENSION
  -DOS_LINUX -DROCKSDB_PLATFORM_POSIX -DROCKSDB_LIB_IO_POSIX -DROCKSDB_SCHED_GETCPU_PRESENT
  -DROCKSDB_AUXV_GETAUXVAL_PRESENT -DROCKSDB_FALLOCATE_PRESENT -DROCKSDB_RANGESYNC_PRESENT
  -include cstdint -w"
target=${CARGO_BUILD_TARGET:-$(uname -m)}
architecture=${target%%-*}
compiler=c++
[ "$architecture" = "$(uname -m)" ] || compiler=$architecture-linux-gnu-g++
case $architecture in
  x86_64) flags="$flags -march=x86-64-v2 -mpclmul" ;;
  aarch64) flags="$flags -march=armv8-a+crc+crypto" ;;
esac

unused=''
files_per_unit=20
if [ -z "${ROOST_COMPLETE_ROCKSDB:-}" ]; then
  unused=$(grep -v -e '^#' -e '^$' scripts/rocksdb-unused.txt)
  files_per_unit=42
  flags="$flags -ffunction-sections -fdata-sections"
fi

key=$(printf '%s' "$flags" "$("$compiler" --version | head -n 1)" "$(cat scripts/correct-rocksdb.py)" "$unused" |
  sha256sum | cut -c1-12)
out="$cache/rocksdb/$(basename "$source")-$key"
if [ -f "$out/librocksdb.a" ]; then
  echo "$out"
  exit 0
fi

objects="$out/objects"
mkdir -p "$objects"
# Two checkouts may build at the same time: the second one waits, and finds it done.
exec 9>"$out/lock"
flock 9
if [ -f "$out/librocksdb.a" ]; then
  echo "$out"
  exit 0
fi
grep -v -F "util/build_version.cc${unused:+$'\n'$unused}" "$source/rocksdb_lib_sources.txt" |
  sed 's/[[:space:]]*$//; /^$/d; s/.*/#include "&"/' |
  split --lines="$files_per_unit" --numeric-suffixes --additional-suffix=.cc - "$objects/rocksdb-"
cp "$source/build_version.cc" "$objects"
python3 scripts/correct-rocksdb.py "$source/rocksdb" "$out/corrected"
echo "building RocksDB once into $out" >&2

compile() { # source file; an interrupted build goes on where it stopped
  [ -f "$1.o" ] || { "$COMPILER" $FLAGS -I"$CORRECTED" -I"$SOURCE/rocksdb/include" -I"$SOURCE/rocksdb" -I"$SOURCE" \
    -I"$LZ4" -I"$ZSTD" -c "$1" -o "$1.part" && mv "$1.part" "$1.o"; }
}
export -f compile
export COMPILER=$compiler FLAGS=$(tr '\n' ' ' <<<"$flags") CORRECTED=$out/corrected SOURCE=$source LZ4=$lz4 ZSTD=$zstd
# In the order of their names, the largest units start early and the smallest last.
printf '%s\0' "$objects"/*.cc | xargs -0 -n 1 -P "$(nproc)" bash -c 'compile "$1"' _

rm -f "$out/librocksdb.a.part"
find "$objects" -name '*.o' -print0 | xargs -0 ar rcs "$out/librocksdb.a.part"
mv "$out/librocksdb.a.part" "$out/librocksdb.a"
rm -rf "$objects"
echo "$out"
