#!/bin/sh
# etcd acknowledges the removal of a member, is killed, and then needs that member's vote.
# Run as root, with etcd and etcdctl in PATH. With CONTROL=1, one write comes before the kill, and the test passes.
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
    etcd --name "n$1" --data-dir "n$1" --logger zap \
        --listen-client-urls "http://127.0.0.$1:2379" --advertise-client-urls "http://127.0.0.$1:2379" \
        --listen-peer-urls "http://127.0.0.$1:2380" --initial-advertise-peer-urls "http://127.0.0.$1:2380" \
        --initial-cluster n1=http://127.0.0.1:2380,n2=http://127.0.0.2:2380,n3=http://127.0.0.3:2380 >>"n$1.log" 2>&1 &
}
id_of() { etcdctl member list | grep ", $1," | cut -d , -f 1 | grep .; }

etcd --version | grep '^etcd'
start 1
n1=$!
start 2
start 3
n3=$!
within 60 etcdctl put key 1
within 60 id_of n2
within 60 id_of n3

# etcd refuses a removal until the members have been connected for 5 s.
within 60 etcdctl member remove "$(id_of n2)"
within 60 etcdctl put key 2
within 60 etcdctl member remove "$(id_of n3)"
cat last-try.log
[ -z "${CONTROL:-}" ] || within 60 etcdctl put key 3
kill -KILL $n1
wait $n1 2>/dev/null || true

# n3 exits when it learns of its removal. If the kill has kept that news from n3, its operator stops it.
kill -KILL $n3 2>/dev/null || true
: >n1.log
start 1

echo "expected: n1 is the only member, and takes a write after its restart"
if within 30 etcdctl put key 4; then
    echo "happened: n1 takes the write"
    exit 0
fi
requests=$(grep -c 'sent Msg.*Vote request' n1.log)
echo "happened: n1 takes no write for 30 s, and has asked a removed member for its vote $requests times:"
grep 'sent Msg.*Vote request' n1.log | tail -n 1 | sed 's/.*"msg":"\([^"]*\).*/  \1/'
exit 99
