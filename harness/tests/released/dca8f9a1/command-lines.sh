#!/usr/bin/env bash
# command-lines.sh BIN_DIR: prints the help of every command, and what can be listed.
said() { echo "### $*"; (cd "$bin" && "./$@"); }
bin=$1
said harness --help
for command in run crash demo tour check table bench campaign merge recall shrink check-system doctor heal completions serve report \
  compare prune modes list; do said harness "$command" --help; done
for what in faults schedules workloads systems; do echo "### list $what"; "$bin/harness" list "$what" | grep -oE '^[a-z][a-z0-9:-]+ ' | sed 's/^/  /'; done
said checker --help
said node --help
said node verify --help
said simulator --help
