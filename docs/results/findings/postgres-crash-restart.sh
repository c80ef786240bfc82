#!/bin/sh
# PostgreSQL 18 neither recovers nor exits if its startup process dies early in the restart after a crash.
# Run as root, with initdb, postgres and psql in PATH, where the user nobody can run them. PostgreSQL 15 passes.
# Exit code: 1 if the failure shows, 0 if it does not, 2 if the set-up fails.

# The test runs in its own namespaces, so its processes, ports and mounts end with it.
if [ "${1:-}" != inside ]; then
    dir=$(mktemp -d) || exit 2
    trap 'rm -rf "$dir"' EXIT
    trap 'exit 130' HUP INT TERM
    unshare --net --pid --mount-proc --kill-child sh "$0" inside "$dir"
    case $? in 0) exit 0 ;; 99) exit 1 ;; esac
    tail -n 5 "$dir"/*.log 2>/dev/null
    echo "The set-up failed."
    exit 2
fi
set -eu
trap 'exit 130' HUP INT TERM
cd "$2"
ip link set lo up

# Repeats a command for up to SECONDS, until it succeeds.
within() {
    end=$(($(date +%s) + $1))
    shift
    until "$@" >last-try.log 2>&1; do
        [ "$(date +%s)" -lt "$end" ] || return 1
        sleep 0.2
    done
}

sql() { psql -X -h 127.0.0.1 -U nobody -d postgres -qAtc "$1"; }
has_exited() { ! kill -0 "$postmaster"; }
has_reacted() { has_exited || sql 'SELECT 1'; }

postgres --version
chown nobody .
as_nobody="setpriv --reuid=nobody --regid=$(id -g nobody) --clear-groups"
$as_nobody initdb --no-sync --auth=trust --locale=C data >initdb.log 2>&1
$as_nobody postgres -D data -c unix_socket_directories= >postgres.log 2>&1 &
postmaster=$!
within 60 sql 'SELECT 1'

# The startup process syncs each file before its redo starts. These tables make that step long enough for the second kill.
seq -f 'CREATE TABLE t%g (v text);' 1000 | psql -X -h 127.0.0.1 -U nobody -d postgres -q -1 -v ON_ERROR_STOP=1

# Two kills, as from the kernel when memory is short.
writer=$(pgrep -P $postmaster -f 'background writer')
kill -KILL "$writer"
timeout 60 sh -c "until pkill -KILL -P $postmaster -f '^postgres: startup'; do :; done"
if grep 'redo starts' postgres.log; then exit 2; fi

echo "expected: the postmaster exits, or recovers"
if within 30 has_reacted; then
    echo "happened: it does, and its log ends with:"
    tail -n 3 postgres.log
    exit 0
fi
grep -q 'in recovery mode\|not yet accepting' last-try.log
if pgrep -P $postmaster -f startup; then exit 2; fi
echo "happened: after 30 s the postmaster still runs, without a startup process:"
cat last-try.log
pgrep -a -P $postmaster
exit 99
