#!/bin/sh
# A Garage object vanishes if a client hangs up while it overwrites that object. No node fails.
# Run as root, with garage, curl and tc in PATH. With CONTROL=1, the object has less than 3 KiB, and the test passes.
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
ip link set lo mtu 1500 up

# Repeats a command for up to SECONDS, until it succeeds.
within() {
    end=$(($(date +%s) + $1))
    shift
    until "$@" >last-try.log 2>&1; do
        [ "$(date +%s)" -lt "$end" ] || return 1
        sleep 0.2
    done
}

key=GK000000000000000000000000
secret=$(printf '%064d' 0)
s3() {
    curl -s --noproxy '*' --aws-sigv4 aws:amz:garage:s3 --user "$key:$secret" \
        -H 'x-amz-content-sha256: UNSIGNED-PAYLOAD' "$@"
}
status_at() { s3 --max-time 30 -o reply -w '%{http_code}' "http://127.0.0.$1:3900/bucket/object"; }

garage --version | cut -d '[' -f 1
for n in 1 2 3; do
    cat >n$n.toml <<END
metadata_dir = "$PWD/n$n/meta"
data_dir = "$PWD/n$n/data"
replication_factor = 3
consistency_mode = "consistent"
rpc_bind_addr = "127.0.0.$n:3901"
rpc_public_addr = "127.0.0.$n:3901"
rpc_secret = "$secret"
[s3_api]
api_bind_addr = "127.0.0.$n:3900"
s3_region = "garage"
END
    garage -c n$n.toml server >n$n.log 2>&1 &
    within 60 garage -c n$n.toml status
    id=$(garage -c n$n.toml node id --quiet)
    [ $n = 1 ] || within 60 garage -c n1.toml node connect "$id"
    within 60 garage -c n1.toml layout assign --zone n$n --capacity 1G "${id%@*}"
done
within 60 garage -c n1.toml layout apply --version 1
within 60 garage -c n1.toml key import --yes $key "$secret"
within 60 garage -c n1.toml bucket create bucket
within 60 garage -c n1.toml bucket allow --read --write --key $key bucket

size=4096
[ -z "${CONTROL:-}" ] || size=2048
head -c $size /dev/zero >value
url=http://127.0.0.1:3900/bucket/object
within 60 s3 --fail -T value $url

# A slow network stretches the last step of a write, so that a hang-up can meet that step.
tc qdisc add dev lo root tbf rate 1mbit burst 1600 latency 10s
seconds=$(s3 --fail -T value -o reply -w '%{time_total}' $url)

echo "expected: every read returns the object, because nobody deletes it"
for percent in $(seq 30 3 120) $(seq 31 3 120) $(seq 32 3 120); do
    patience=$(LC_ALL=C awk "BEGIN { print $seconds * $percent / 100 }")
    s3 --max-time "$patience" -T value -o reply $url || true
    sleep 0.5
    status=$(status_at 1)
    [ "$status" != 200 ] || continue

    grep -q NoSuchKey reply
    sleep 5
    echo "happened: a client hung up on its overwrite after $patience s, and the next read got NoSuchKey"
    echo "5 s later, n1, n2 and n3 answer with HTTP $(status_at 1), $(status_at 2) and $(status_at 3)"
    exit 99
done
echo "happened: every read returned the object"
