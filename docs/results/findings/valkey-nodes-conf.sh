#!/bin/sh
# A power loss soon after a restart empties nodes.conf on XFS, so Valkey forgets its identity and its slots.
# Run as root, with valkey-server, valkey-cli and mkfs.xfs in PATH. With CONTROL=1, the script syncs nodes.conf, and the test passes.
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

answers() { valkey-cli ping | grep PONG; }
serves() { valkey-cli cluster info | grep cluster_state:ok; }
start() {
    valkey-server --dir "$1" --cluster-enabled yes --appendonly yes --appendfsync always >>valkey.log 2>&1 &
    server=$!
    within 60 answers
}
stop() {
    kill -KILL $server
    wait $server 2>/dev/null || true
}
describe() {
    id=$(valkey-cli cluster myid) && slots=$(valkey-cli cluster info | grep -o 'cluster_slots_assigned:[0-9]*') && echo "node $id, $slots"
}

valkey-server --version
truncate -s 300M disk.img
mkfs.xfs -q disk.img
mkdir disk after
mount -o loop disk.img disk

start disk
valkey-cli cluster addslotsrange 0 16383 >/dev/null
within 60 serves
expected=$(describe)
stop
sync -f disk

# The start replaces nodes.conf without a sync. The sync of the write makes that rename durable.
start disk
within 60 serves
[ -z "${CONTROL:-}" ] || sync disk/nodes.conf
[ "$(valkey-cli set key 1)" = OK ]
stop

# The power loss: a copy of the mounted image has only what the kernel has sent to the disk.
cp disk.img after.img
mount -o loop,nouuid after.img after
size=$(wc -c <after/nodes.conf)
start after
happened=$(describe)

echo "expected: $expected"
echo "happened: $happened, after a start with a nodes.conf of $size bytes"
[ "$happened" = "$expected" ] || exit 99
