#!/bin/sh
# A power loss right after the first `git gc` loses all branches and tags, on ext4 with its default options.
# Run as root, with git and mkfs.ext4 in PATH. With CONTROL=1, core.fsync is "all", and the test passes.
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
export GIT_CONFIG_GLOBAL=/dev/null GIT_CONFIG_NOSYSTEM=1

git --version
truncate -s 64M disk.img
mkfs.ext4 -q disk.img
mkdir disk after
mount -o loop disk.img disk

git -C disk init -q -b main
[ -z "${CONTROL:-}" ] || git -C disk config core.fsync all
git -C disk -c user.name=test -c user.email=test@example.org commit -q --allow-empty -m first
git -C disk branch topic
git -C disk tag v1
expected=$(git -C disk for-each-ref --format '%(refname)')
sync -f disk

git -C disk gc -q
# Any fsync on this file system commits ext4's journal, as its timer does every 5 s.
touch disk/other
sync disk/other

# The power loss: a copy of the mounted image has only what the kernel has sent to the disk.
cp disk.img after.img
mount -o loop after.img after

happened=$(git -C after for-each-ref --format '%(refname)')
echo "expected: references [$(echo "$expected" | xargs)]"
echo "happened: references [$(echo "$happened" | xargs)], and packed-refs has $(wc -c <after/.git/packed-refs) bytes"
[ "$happened" = "$expected" ] || exit 99
