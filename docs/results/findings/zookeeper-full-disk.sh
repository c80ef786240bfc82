#!/bin/sh
# ZooKeeper loses acknowledged writes after the ext4 of one server was full for a moment. No power is lost.
# Run as root, with java and mkfs.ext4 in PATH. CLASSPATH names ZooKeeper's jars, by default those of Debian.
# With CONTROL=1, the disk is never full, and the test passes.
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
export CLASSPATH="${CLASSPATH:-/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar}"
java="java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1"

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
    $java -Dzookeeper.preAllocSize=1024 org.apache.zookeeper.server.quorum.QuorumPeerMain "n$1.cfg" >>"n$1.log" 2>&1 &
    echo $! >"n$1.pid"
}
crash() {
    kill -KILL "$(cat "n$1.pid")"
    wait "$(cat "n$1.pid")" 2>/dev/null || true
}
serves() { bash -c "exec 3<>/dev/tcp/127.0.0.$1/2181; echo srvr >&3; timeout 5 cat <&3" | grep Mode; }
client() { { cat; echo quit; } | timeout 120 $java org.apache.zookeeper.ZooKeeperMain -server "127.0.0.$1:2181" 2>&1; }
create() { seq -f "create /$1%g $(printf '%01000d' 0)" "$2" | client 3 | grep -c '^Created' || true; }

$java org.apache.zookeeper.version.VersionInfoMain
truncate -s 32M disk.img
mkfs.ext4 -q -b 4096 disk.img
mkdir n1 n2 n3
mount -o loop disk.img n1
for n in 1 2 3; do
    echo $n >n$n/myid
    printf '%s\n' "dataDir=$PWD/n$n" "clientPortAddress=127.0.0.$n" clientPort=2181 admin.enableServer=false \
        tickTime=2000 initLimit=10 syncLimit=5 server.1=127.0.0.1:2888:3888 server.2=127.0.0.2:2888:3888 server.3=127.0.0.3:2888:3888 >n$n.cfg
    start $n
done
for n in 1 2 3; do within 120 serves $n; done
[ "$(create before 10)" = 10 ]
crash 2
within 120 serves 1

# n1 logs only a part of one transaction, and then rejoins.
if [ -z "${CONTROL:-}" ]; then
    # A sync releases reserved blocks, so one round does not fill the disk.
    for _ in 1 2 3; do dd if=/dev/zero bs=4096 >>n1/filler 2>/dev/null || sync -f n1; done
    create during 20 >/dev/null &
    within 60 grep 'Severe unrecoverable error' n1.log
    rm n1/filler
    wait $!
fi
within 120 serves 1
within 120 serves 3
[ "$(create after 50)" = 50 ]

# n1 and n2 are a majority, and n1 has acknowledged every write.
crash 1
crash 3
start 1
start 2
within 120 serves 1
start 3

echo "expected: each server has the 50 znodes whose creation was acknowledged"
result=0
for n in 1 2 3; do
    within 120 serves $n
    printf 'sync /\nls /\n' | client $n | grep '^\[.*before1,' >znodes
    count=$(tr , '\n' <znodes | grep -c after || true)
    echo "happened: n$n has $count of them"
    [ "$count" = 50 ] || result=99
done
exit $result
