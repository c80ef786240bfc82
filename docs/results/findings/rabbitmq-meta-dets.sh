#!/bin/sh
# RabbitMQ does not boot after a kill and a power loss during the next start, on XFS.
# Run as root, with rabbitmq-server and mkfs.xfs in PATH. With CONTROL=1, the script syncs meta.dets, and the test passes.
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

export HOME="$PWD" LANG=C.UTF-8 RABBITMQ_NODENAME=rabbit@localhost RABBITMQ_MNESIA_BASE="$PWD/disk" RABBITMQ_LOG_BASE="$PWD" \
    RABBITMQ_LOGS=- RABBITMQ_CONFIG_FILE="$PWD/rabbitmq.conf" RABBITMQ_ENABLED_PLUGINS_FILE="$PWD/plugins" \
    RABBITMQ_PID_FILE="$PWD/rabbit.pid" RABBITMQ_SERVER_ADDITIONAL_ERL_ARGS='+S 1:1 +sbwt none'
meta=disk/rabbit@localhost/coordination/rabbit@localhost/meta.dets

start() {
    rabbitmq-server >rabbit.log 2>&1 &
    server=$!
}
stop() {
    kill "-$1" "$(cat rabbit.pid)"
    wait $server 2>/dev/null || true
}
# The third word of a dets file is 0 while the file has unsaved changes.
is_dirty() { [ "$(od -A n -j 8 -N 4 -t u4 $meta | xargs)" = 0 ]; }
is_replaced() { [ "$(stat -c %i $meta)" != "$inode" ]; }

truncate -s 1G disk.img
mkfs.xfs -q disk.img
mkdir disk
mount -o loop disk.img disk
start
within 180 grep 'Server startup complete' rabbit.log
grep -o -m 1 'RabbitMQ [0-9][0-9.]*' rabbit.log
stop TERM

# The first crash is a kill, and loses nothing.
start
within 180 is_dirty
stop KILL
sync -f disk
is_dirty
inode=$(stat -c %i $meta)

# The next start repairs meta.dets into a copy, and renames that copy. Any fsync on this file system makes the rename durable.
start
within 180 is_replaced
stop KILL
[ -z "${CONTROL:-}" ] || sync $meta
touch disk/other
sync disk/other

# The power loss: a copy of the mounted image has only what the kernel has sent to the disk.
cp disk.img after.img
mount -o loop,nouuid after.img disk
size=$(wc -c <$meta)
start
within 180 grep 'Server startup complete\|BOOT FAILED' rabbit.log

echo "expected: the node boots"
if grep -q 'Server startup complete' rabbit.log; then
    echo "happened: it boots, with a meta.dets of $size bytes"
    exit 0
fi
within 10 grep not_a_dets_file rabbit.log
echo "happened: BOOT FAILED with not_a_dets_file, and meta.dets has $size bytes"
exit 99
