#!/bin/sh
# Borg under `ordeal crash`: makes a second archive. Only the repository crashes, as on a backup disk.
set -eu
# The cache must stay outside $TMPDIR, which is on the recorded disk.
BORG_BASE_DIR=$(mktemp -d -p /tmp)
trap 'rm -rf "$BORG_BASE_DIR"' EXIT
export BORG_BASE_DIR BORG_REPO=repo BORG_UNKNOWN_UNENCRYPTED_REPO_ACCESS_IS_OK=yes

backup() { seq -f "backup $1, line %g" 300 | borg create "::$1" -; }

case $1 in
setup)
  borg init --encryption none
  backup 1
  ;;
load)
  backup 2
  echo 2
  ;;
verify)
  # The same as `borg break-lock`, without the time that Borg needs to start.
  rm -rf repo/lock.exclusive repo/lock.roster
  last=$(cat "$ORDEAL_OUTPUT")
  # Checks the repository, and fails unless it has this archive with all its data.
  borg check --verify-data "::${last:-1}"
  ;;
esac
