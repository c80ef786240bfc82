#!/bin/sh
# Galera loses an acknowledged row if a donor and then its two joiners crash during a state transfer.
# Run as root, with MariaDB, galera-4, rsync and iptables. With CONTROL=1, pc.recovery is off, and the test passes.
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

as_nobody="setpriv --reuid=nobody --regid=$(id -g nobody) --clear-groups"
recovery=true
[ -z "${CONTROL:-}" ] || recovery=false

start() {
    # shellcheck disable=SC2086
    setsid $as_nobody mariadbd --defaults-file="$PWD/n$1.cnf" ${2:-} >>"n$1.log" 2>&1 &
    echo $! >"n$1.pid"
}
# Signals a server and its helpers.
stop() {
    kill "-$2" "-$(cat "n$1.pid")" 2>/dev/null || true
    wait "$(cat "n$1.pid")" 2>/dev/null || true
}
sql() { timeout 10 mariadb --no-defaults --silent --socket="$PWD/n$1/socket" --execute="$2"; }
rows_at() { sql "$1" 'SELECT GROUP_CONCAT(i ORDER BY i) FROM d.t'; }

mariadbd --version
for n in 1 2 3; do
    ip address add 192.0.2.$n/32 dev lo
    mkdir -p n$n/data
    cat >n$n.cnf <<END
[mariadbd]
datadir = $PWD/n$n/data
tmpdir = $PWD/n$n
socket = $PWD/n$n/socket
skip_networking
skip_grant_tables
binlog_format = ROW
innodb_log_file_size = 8M
wsrep_on = ON
wsrep_sync_wait = 1
wsrep_provider = /usr/lib/galera/libgalera_smm.so
wsrep_cluster_address = gcomm://192.0.2.1,192.0.2.2,192.0.2.3
wsrep_node_address = 192.0.2.$n
wsrep_provider_options = "gmcast.listen_addr=tcp://192.0.2.$n:4567;gcache.size=8M;pc.recovery=$recovery"
END
done
chown -R nobody .
$as_nobody mariadb-install-db --no-defaults --datadir="$PWD/n1/data" --innodb-log-file-size=8M >install.log 2>&1
start 1 --wsrep-new-cluster
within 120 sql 1 'CREATE DATABASE d; CREATE TABLE d.t (i INT PRIMARY KEY); INSERT INTO d.t VALUES (1)'
for n in 2 3; do
    start $n
    within 120 rows_at $n
done

# n2 and n3 shut down cleanly, and n1 acknowledges a write alone.
stop 2 TERM
stop 3 TERM
within 60 sql 1 'INSERT INTO d.t VALUES (2)'

# n2 and n3 return. The rule holds up their state transfers, so that the crash of n1 meets them.
iptables -A INPUT -p tcp --dport 4444 -j DROP
for n in 2 3; do
    start $n
    within 120 grep 'uuid: *00000000-' n$n/data/grastate.dat
done
stop 1 KILL
sleep 15
stop 2 KILL
stop 3 KILL
iptables -F

# n2 and n3 restart before n1.
start 2
start 3
echo "expected: n2 refuses to serve, or has the rows 1,2"
if ! within 60 rows_at 2; then
    grep -q 'failed to reach primary view' n2.log
    echo "happened: n2 refuses to serve"
    exit 0
fi
happened=$(cat last-try.log)
echo "happened: n2 has the rows $happened"
[ "$happened" != 1,2 ] || exit 0
grep -h 'Bootstrapped primary' n2.log || true
start 1
if within 120 rows_at 1; then echo "after its restart, n1 has the rows $(cat last-try.log)"; fi
exit 99
