#!/bin/sh
# An etcd member silently lacks data if it loses power right after it has applied a snapshot, on ext4 with its default options.
# Run as root, with etcd 3.5, etcdctl and mkfs.ext4 in PATH. With CONTROL=1, the script syncs member/snap, and the test passes.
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

start() {
    etcd --name "n$1" --data-dir "$2" --snapshot-count 20 --experimental-snapshot-catchup-entries 1 \
        --listen-client-urls "http://127.0.0.$1:2379" --advertise-client-urls "http://127.0.0.$1:2379" \
        --listen-peer-urls "http://127.0.0.$1:2380" --initial-advertise-peer-urls "http://127.0.0.$1:2380" \
        --initial-cluster n1=http://127.0.0.1:2380,n2=http://127.0.0.2:2380,n3=http://127.0.0.3:2380 >>"n$1.log" 2>&1 &
}
keys_at() { etcdctl --endpoints "127.0.0.$1:2379" get --prefix key --keys-only >keys && awk 'NF { n++ } END { print n + 0 }' keys; }

etcd --version | grep '^etcd'
truncate -s 400M disk.img
mkfs.ext4 -q -b 4096 disk.img
mkdir disk after
mount -o loop disk.img disk

start 1 n1
start 2 n2
within 60 etcdctl put first 1
start 3 disk/n3
n3=$!
within 60 keys_at 3

# n3 misses so many writes that it needs a snapshot.
kill $n3
wait $n3 2>/dev/null || true
for i in $(seq 50); do within 60 etcdctl put "key$i" 1; done
start 3 disk/n3
n3=$!
within 60 grep '"closed old backend file"' n3.log
within 60 grep '"applied snapshot"' n3.log
[ -z "${CONTROL:-}" ] || sync disk/n3/member/snap

# The power loss: a copy of the mounted image has only what the kernel has sent to the disk.
kill -KILL $n3
cp disk.img after.img
wait $n3 2>/dev/null || true
mount -o loop after.img after
start 3 after/n3

within 60 etcdctl put last 1
within 60 keys_at 1
expected=$(cat last-try.log)
within 60 keys_at 3
happened=$(cat last-try.log)
echo "expected: a linearizable read at n3 returns $expected keys, as at n1"
echo "happened: it returns $happened keys"
[ "$happened" = "$expected" ] || exit 99
