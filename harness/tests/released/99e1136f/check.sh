#!/usr/bin/env bash
. "$(dirname "$0")/../common.sh"
tar -xJf "$here/files.tar.xz"
tar -xJf "$here/stored.tar.xz"
ln -s "$bin/node" node

symptoms() { jq -c '[.failures[]?.symptom | [.class, .key]]' "$1/verdict.json"; }
findings() { jq -r '[.findings[] | "\(.id) \(.known)"] | sort | join(" ")' "$1/findings.json"; }
# The journal's last memory is what the next night begins with.
tried_sequences() { jq -s '[.[] | .memory? | objects] | last | .. | .sequences? | arrays[]' "$1/campaign.jsonl" | sort; }

check_files systems/*.toml db.toml

# The stored steps and the failed state still fail as they did then.
for run in sequence-invalid crash-invalid/crash-states/1; do
  ordeal --replay "$run" --out "again/$run" > replay.out 2>&1
  is "the replay of $run" 1 $?
  is "its failures" "$(symptoms "${run%%/*}")" "$(symptoms "again/$run/latest")"
done

for run in sequence-invalid crash-invalid campaign/findings/*; do
  before=$(symptoms "$run")
  check_run "$run"
  is "failures of $run" "$before" "$(symptoms "$run")"
done

# This release has no record for each step, but the verdict still lists the steps.
says "Cut off " check sequence-invalid

# The journal alone gives the same findings, and the entries that the release offered excuse them.
mkdir journal && cp campaign/campaign.jsonl journal
ordeal merge journal --known entries.toml --out excused > merge.out 2>&1
is "merge with entries.toml" 0 $?
is "its findings" "lease-that-ended-early-6885 true stale-read-ae06 true" "$(findings excused)"

tried=$(tried_sequences campaign)
is "the number of tried sequences" 94 "$(wc -l <<< "$tried")"
ordeal campaign night.toml --budget 25s --out campaign > campaign.out 2>&1
is "the next night" 1 $?
is "its findings" 2 "$(findings campaign | grep -oE 'lease-that-ended-early-6885|stale-read-ae06' | wc -l)"
is "tried sequences that it has forgotten" "" "$(comm -23 <(echo "$tried") <(tried_sequences campaign) | xargs)"

exit $broken
