#!/bin/bash
. "$(dirname "$0")/helper_assert.sh"
declare_assertion always "every acknowledged row is stored"
declare_assertion sometimes "a write fails"

# The working directory is new in each run, and no fault reaches it.
touch acknowledged
psql "$DB" -c 'CREATE TABLE items (id uuid PRIMARY KEY)' -c CHECKPOINT
