
# shellcheck shell=sh disable=SC2086,SC2154
# The files name the addresses that the nodes had. So all scripts of this directory meet in a private network with those addresses.
network=$(printf %s "$state" | cksum | cut -d ' ' -f 1)
if [ "${1-}" != "network=$network" ]; then
  exec 9<"$state"
  flock 9
  if [ "$(id -u)" = 0 ]; then create='' join=''; else create='-c --keep-caps' join='-U --preserve-credentials'; fi
  for other in $(grep -lszx "network[=]$network" /proc/[0-9]*/cmdline | cut -d / -f 3 | sort -n); do
    [ ! -O "/proc/$other" ] || exec nsenter -t "$other" -n -m -w"$PWD" $join sh "$0" "network=$network"
  done
  echo "To reach the nodes, enter their network: nsenter -t $$ -n -m $join" >&2
  exec unshare -n -m $create sh "$0" "network=$network" new
fi
if [ "${2-}" = new ]; then
  PATH=$PATH:/usr/sbin:/sbin
  ip link set lo up
  for address in $addresses; do ip address replace "$address/32" dev lo; done
  names=$(mktemp)
  printf '%s\n' "$hosts" | cat - /etc/hosts >"$names"
  chmod 644 "$names"
  mount --no-mtab --bind "$names" /etc/hosts
  rm "$names"
fi
exec 9<&-
