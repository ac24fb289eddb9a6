#!/usr/bin/env bash
# Fetches Maven artifacts into the cache, once per list of arguments, and prints the folder that holds their files.
# A jar comes with its dependencies. An artifact with a TYPE, such as tar.gz, comes alone.
#
#   scripts/maven-env.sh GROUP:ARTIFACT:VERSION[:TYPE]…
set -euo pipefail

[ $# -gt 0 ] || { echo "usage: $0 GROUP:ARTIFACT:VERSION[:TYPE]…" >&2; exit 2; }
cache=${ROOST_CACHE:-$HOME/.cache/roost}/maven
folder=$cache/$(cut -d: -f2 <<<"$1")-$(sha256sum <<<"$*" | cut -c1-12)

print_pom() { # COORDINATES…
  local coordinates group artifact version type
  echo '<project><modelVersion>4.0.0</modelVersion>'
  echo '<groupId>roost</groupId><artifactId>fetch</artifactId><version>1</version><dependencies>'
  for coordinates in "$@"; do
    IFS=: read -r group artifact version type <<<"$coordinates"
    echo "<dependency><groupId>$group</groupId><artifactId>$artifact</artifactId><version>$version</version>"
    if [ -n "$type" ]; then
      echo "<type>$type</type><exclusions><exclusion><groupId>*</groupId><artifactId>*</artifactId></exclusion></exclusions>"
    fi
    echo '</dependency>'
  done
  echo '</dependencies></project>'
}

mkdir -p "$cache"
exec {lock}>"$folder.lock"
flock "$lock"
if [ ! -f "$folder/ready" ]; then
  { command -v java && command -v mvn; } >/dev/null ||
    { echo "error: please install a JDK (25 or newer) and Maven, which fetches $1" >&2; exit 1; }
  echo "installing $* in $folder" >&2
  rm -rf "$folder"
  mkdir "$folder"
  print_pom "$@" >"$folder/pom.xml"
  MAVEN_OPTS="-XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Xmx256m ${MAVEN_OPTS:-}" \
    nice mvn --quiet --batch-mode --file "$folder/pom.xml" -DoutputDirectory="$folder" \
    org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy-dependencies >&2
  touch "$folder/ready"
fi
echo "$folder"
