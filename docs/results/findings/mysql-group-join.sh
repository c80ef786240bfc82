#!/bin/sh
# MySQL Group Replication loses a commit if an expelled member joins while the other members leave. No server crashes.
# Run as root, with mysqld, mysql and iptables in PATH. With CONTROL=1, members without a quorum never leave, and the test passes.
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

# Repeats a command for up to SECONDS, until it succeeds.
within() {
    end=$(($(date +%s) + $1))
    shift
    until "$@" >last-try.log 2>&1; do
        [ "$(date +%s)" -lt "$end" ] || return 1
        sleep 0.2
    done
}

patience=5
[ -z "${CONTROL:-}" ] || patience=0

sql() { timeout 300 mysql --no-defaults --silent --user=root --socket="$PWD/n$1/socket" --execute="$2"; }
state_of() { sql "$1" 'SELECT member_state FROM performance_schema.replication_group_members WHERE member_id = @@server_uuid'; }
is() { [ "$(state_of "$1")" = "$2" ]; }
isolate() {
    ip netns exec "n$1" iptables -A INPUT -i eth0 -j DROP
    ip netns exec "n$1" iptables -A OUTPUT -o eth0 -j DROP
}
heal() { ip netns exec "n$1" iptables -F; }
join="START GROUP_REPLICATION USER = 'root'"

mysqld --version
mount -t tmpfs tmpfs /run
ip link add switch up type bridge
mysqld --no-defaults --user=root --initialize-insecure --datadir="$PWD/empty" --skip-log-bin --innodb-redo-log-capacity=8M >install.log 2>&1
rm empty/auto.cnf
for n in 1 2 3; do
    ip netns add n$n
    ip link add port$n up master switch type veth peer name eth0 netns n$n
    ip -n n$n address add 10.0.0.$n/24 dev eth0
    ip -n n$n link set eth0 up
    ip -n n$n link set lo up
    cp -a empty n$n
    ip netns exec n$n mysqld --no-defaults --user=root --datadir="$PWD/n$n" --socket="$PWD/n$n/socket" --mysqlx=OFF --skip-name-resolve \
        --log-error-verbosity=3 --innodb-redo-log-capacity=8M --report-host=10.0.0.$n --server-id=$n --gtid-mode=ON --enforce-gtid-consistency=ON \
        --plugin-load-add=group_replication.so --group-replication-group-name=aaaaaaaa-0000-0000-0000-000000000001 \
        --group-replication-local-address=10.0.0.$n:33061 --group-replication-group-seeds=10.0.0.1:33061,10.0.0.2:33061,10.0.0.3:33061 \
        --group-replication-start-on-boot=OFF --group-replication-autorejoin-tries=0 --group-replication-member-expel-timeout=0 \
        --group-replication-unreachable-majority-timeout=5 >n$n.log 2>&1 &
done
for n in 1 2 3; do
    within 120 sql $n 'SELECT 1'
    sql $n "SET sql_log_bin = 0; CREATE USER root; GRANT ALL ON *.* TO root"
done

echo "expected: n3 stays out of the group, or has the committed row"
# The requests to join and to leave are in a race, so the test has several rounds. Each round begins with a new, complete group.
for round in 1 2 3 4; do
    for n in 1 2 3; do sql $n 'STOP GROUP_REPLICATION; SET GLOBAL offline_mode = OFF'; done
    sql 1 "SET GLOBAL group_replication_bootstrap_group = ON; $join; SET GLOBAL group_replication_bootstrap_group = OFF"
    within 60 sql 1 'CREATE DATABASE IF NOT EXISTS d; CREATE TABLE IF NOT EXISTS d.t (i INT PRIMARY KEY)'
    for n in 2 3; do
        sql $n "$join"
        within 120 is $n ONLINE
    done
    for n in 1 2; do sql $n "SET GLOBAL group_replication_unreachable_majority_timeout = $patience"; done

    # The others expel n3, and commit a row.
    isolate 3
    within 120 is 3 ERROR
    sql 3 'STOP GROUP_REPLICATION'
    sql 1 "INSERT INTO d.t VALUES ($round)"

    # n1 and n2 lose their quorum and ask to leave, while n3 asks n2 to join.
    isolate 1
    heal 3
    sql 3 "SET GLOBAL group_replication_group_seeds = '10.0.0.2:33061'; $join" >join.log 2>&1 &
    sleep 13
    heal 1
    wait $! || true

    within 20 is 3 ONLINE || true
    state=$(state_of 3)
    rows=$(sql 3 "SELECT COUNT(*) FROM d.t WHERE i = $round")
    echo "happened in round $round: n3 is $state, and has $rows of 1 rows"
    if [ "$state $rows" = "ONLINE 0" ]; then
        within 30 sql 3 'INSERT INTO d.t VALUES (0)'
        echo "n3 takes writes, and has logged: $(grep -o 'Only one server alive' n3.log | tail -n 1)"
        exit 99
    fi
done
