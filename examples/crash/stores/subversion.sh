#!/bin/sh
# Subversion's FSFS under `ordeal crash`: commits revisions of one file.
set -eu

content() { seq -f "revision $1, line %g" 300; }
commit() { content "$1" | svnmucc --config-dir config -m "revision $1" -- put - "file://$PWD/repo/file" >&2; }
fail() { echo "$1"; exit 1; }

case $1 in
setup)
  svnadmin create repo
  commit 1
  ;;
load)
  for revision in 2 3; do
    commit $revision
    echo $revision
  done
  ;;
verify)
  svnadmin verify --quiet repo
  while read -r revision; do
    [ "$(svnlook cat -r "$revision" repo file)" = "$(content "$revision")" ] || fail "revision $revision is lost"
  done <"$ORDEAL_OUTPUT"
  commit next
  ;;
esac
