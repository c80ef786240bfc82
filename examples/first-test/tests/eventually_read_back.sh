#!/bin/bash
# Reads all rows, and compares them with those that the drivers remember.
set -eo pipefail
. "$(dirname "$0")/helper_assert.sh"

psql "$DB" -Atc 'SELECT id FROM items' | sort > stored
sort acknowledged | comm -23 - stored > lost
if [ -s lost ]; then kept=false; else kept=true; fi
assert always "$kept" "every acknowledged row is stored" "{\"acknowledged\": $(wc -l < acknowledged), \"lost\": $(wc -l < lost)}"
