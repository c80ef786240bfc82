#!/bin/sh
# restic under `ordeal crash`: makes a second snapshot, and then forgets and prunes the first.
set -eu
export RESTIC_REPOSITORY=repo RESTIC_PASSWORD=test

content() { seq -f "backup $1, line %g" 300; }
backup() { content "$1" | restic --no-cache --quiet backup --stdin --stdin-filename file >&2; }
fail() { echo "$1"; exit 1; }

case $1 in
setup)
  restic --no-cache --quiet init
  backup 1
  ;;
load)
  backup 2
  echo 2
  restic --no-cache --quiet forget --keep-last 1 --prune >&2
  ;;
verify)
  # The manual says that a crash may leave a lock, so the check ignores locks.
  # With --read-data, restic would retry a missing pack until the check's time is over.
  restic --no-cache --no-lock --quiet check
  latest=$(restic --no-cache --no-lock dump latest file)
  [ "$latest" = "$(content 2)" ] && exit 0
  [ ! -s "$ORDEAL_OUTPUT" ] || fail "backup 2 is lost"
  [ "$latest" = "$(content 1)" ] || fail "backup 1 is damaged"
  ;;
esac
