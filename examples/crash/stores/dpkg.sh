#!/bin/sh
# dpkg under `ordeal crash`: upgrades a package of two files in the directory `root`.
set -eu

# Container images often turn fsync off in /etc/dpkg, so refuse that.
dpkg_here() { dpkg --root="$PWD/root" --log=/dev/null --refuse-unsafe-io --force-not-root,bad-path "$@" >&2; }
fail() { echo "$1"; exit 1; }

build() {
  mkdir -p "v$1/DEBIAN" "v$1/opt"
  printf 'Package: shop\nVersion: %s\nArchitecture: all\nMaintainer: nobody\nDescription: a test\n' "$1" >"v$1/DEBIAN/control"
  for file in a b; do seq -f "version $1 of $file, line %g" 300 >"v$1/opt/$file"; done
  dpkg-deb -Znone --root-owner-group --build "v$1" "v$1.deb" >&2
}

case $1 in
setup)
  build 1
  build 2
  mkdir -p root/var/lib/dpkg
  dpkg_here --install v1.deb
  ;;
load)
  dpkg_here --install v2.deb
  echo upgraded
  ;;
verify)
  state=$(dpkg-query --root="$PWD/root" --show --showformat='${Version} ${db:Status-Status}' shop)
  for file in a b; do
    cmp -s root/opt/$file v2/opt/$file && continue
    cmp -s root/opt/$file v1/opt/$file || fail "/opt/$file is neither old nor new"
    [ "$state" != "2 installed" ] || fail "version 2 is installed, but /opt/$file is old"
  done
  [ ! -s "$ORDEAL_OUTPUT" ] || [ "$state" = "2 installed" ] || fail "the upgrade is lost: the state is $state"
  # Ordeal crashes the check too, and a crash during this second upgrade would look like the loss of the first.
  cp -a . "$TMPDIR/copy"
  cd "$TMPDIR/copy"
  dpkg_here --install v2.deb
  ;;
esac
