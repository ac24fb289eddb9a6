#!/usr/bin/env bash
# Packs ./roost: a Debian package, and an archive for other systems, with their SBOM, third-party licences and
# checksums, in dist/. The same binary, sources and tools give the same files. Only installing the tools needs the network.
# SITE=FOLDER packs a site that is already built. Without mdBook, or with SITE=none, the manual is packed only as Markdown.
set -euo pipefail
cd "$(dirname "$0")/.."

binary=$(realpath "${1:-roost}")
to=${2:-dist}
version=$("$binary" --version | cut -d ' ' -f 2)
architecture=$(uname -m)
SOURCE_DATE_EPOCH=${SOURCE_DATE_EPOCH:-$(git log -1 --format=%ct 2>/dev/null || echo 0)}
export SOURCE_DATE_EPOCH

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
root=$work/root

place() { # mode, file, where
  install -D -m "$1" "$2" "$root/$3"
}
share=usr/share
install -D -m 0755 "$binary" "$root/usr/bin/roost"
strip "$root/usr/bin/roost"
for unit in roost.service roost-addresses.service roost-agent.service roost-backup@.service; do
  place 0644 "node/package/$unit" "usr/lib/systemd/system/$unit"
done
place 0644 node/package/roost.rules.yml $share/roost/prometheus/roost.rules.yml
place 0644 node/package/roost.board.json $share/roost/grafana/roost.board.json
for file in $(find node/package/{ansible,helm} -type f \( -path "*/helm/*" -o -name "*.yml" -o -name "*.py" \) | sort); do
  place 0644 "$file" "$share/roost/${file#node/package/}"
done
place 0644 LICENSE $share/doc/roost/copyright
for page in README.md CHANGELOG.md SECURITY.md $(find docs -name "*.md" -o -name "*.svg" -o -name "*.png" | sort); do
  place 0644 "$page" "$share/doc/roost/$page"
done
doc=$root/$share/doc/roost
case ${SITE:-} in
  none) ;;
  '')
    if scripts/tool.sh mdbook >/dev/null; then
      scripts/build-manual.py "$doc/html" >/dev/null
    else
      echo "no mdBook here: the manual is packed only as Markdown" >&2
    fi
    ;;
  *) cp -r "$SITE" "$doc/html" ;;
esac
python3 -B scripts/third_party "$root/usr/bin/roost" "$doc"
scripts/validate-sbom.sh "$doc/sbom.cdx.json"
"$binary" config example >"$work/node.toml"
place 0644 "$work/node.toml" $share/doc/roost/examples/node.toml
"$binary" manual "$root/$share/man/man1" >/dev/null
gzip -9n "$root/$share"/man/man1/*.1
for shell in "bash bash-completion/completions/roost" "zsh zsh/vendor-completions/_roost" \
  "fish fish/vendor_completions.d/roost.fish"; do
  read -r name file <<<"$shell"
  "$binary" completions "$name" >"$work/completions"
  place 0644 "$work/completions" "$share/$file"
done
# Times and rights are those of the sources, whoever packs them.
chmod -R u=rwX,go=rX "$root"
find "$root" -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +

mkdir -p "$to"
name=roost-$version-linux-$architecture
archive=$name.tar.gz
tar --sort=name --owner=0 --group=0 --numeric-owner --transform "s,^\.,roost-$version," -cf - -C "$root" . |
  gzip -n "-${GZIP_LEVEL:-9}" >"$to/$archive"
cp "$doc/sbom.cdx.json" "$to/$name.cdx.json"
cp "$doc/third-party-licenses.txt" "$to/$name.licenses.txt"
made=("$archive" "$name.cdx.json" "$name.licenses.txt")

if command -v dpkg-deb >/dev/null; then
  debian=$(dpkg --print-architecture)
  mkdir -m 0755 "$root/DEBIAN"
  cat >"$root/DEBIAN/control" <<CONTROL
Package: roost
Version: $version
Architecture: $debian
Maintainer: Roost <roost@localhost>
Installed-Size: $(du -sk --exclude=DEBIAN "$root" | cut -f 1)
Depends: adduser, libc6 (>= 2.34), libgcc-s1, libstdc++6 (>= 12)
Section: net
Priority: optional
Description: IoT hub for your own machines
 Devices and back ends that were written for Azure IoT Hub connect with the SDKs they already use, to any node of a
 cluster.
CONTROL
  chmod 0644 "$root/DEBIAN/control"
  for script in postinst prerm postrm; do
    install -m 0755 "node/package/debian/$script" "$root/DEBIAN/$script"
  done
  find "$root/DEBIAN" "$root" -maxdepth 1 -exec touch -h -d "@$SOURCE_DATE_EPOCH" {} +
  package=roost_${version}_$debian.deb
  dpkg-deb --root-owner-group -Zxz --build "$root" "$to/$package" >/dev/null
  made+=("$package")
else
  echo "no dpkg-deb here: only the archive is made"
fi

(cd "$to" && sha256sum "${made[@]}" >SHA256SUMS && ls -sh1 "${made[@]}" SHA256SUMS)
