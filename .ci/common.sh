# Shared by .ci/run and .ci/nightly. A part NAME is a function part_NAME.
cd "$(dirname "$0")/.."
export CARGO_TERM_COLOR=never CARGO_INCREMENTAL=0 NOTHING_LEFT_OUT=1

# Ignored tests with one of these words in their names belong to .ci/run. The nightly runs all others, and `registry::`.
SHORT_TESTS=(::live_ ::slow_ real:: slow:: systems:: pages:: compose_resolves)

fail() {
  echo "$*" >&2
  exit 1
}
step() { printf '\n== %s (after %s s)\n' "$1" "$SECONDS"; }
as_root() { if [ "$(id -u)" = 0 ]; then "$@"; else sudo "$@"; fi; }

# Installs those of Debian's packages that are missing.
packages() {
  [ "$(dpkg-query -W -f '${db:Status-Status}\n' "$@" 2>/dev/null | grep -cx installed)" != $# ] || return 0
  as_root apt-get update -q
  as_root env DEBIAN_FRONTEND=noninteractive apt-get install -q -y --no-install-recommends "$@"
}

test_images() {
  packages skopeo uidmap
  # The script downloads packages, and needs the lists even if nothing was missing.
  as_root apt-get update -q
  as_root scripts/test-images
}

# Every part uses this one build.
build() { cargo test --workspace --locked --no-run --quiet; }
ordeal() { target/debug/harness "$@" </dev/null; }

# Runs the ignored tests that the arguments select, two at a time because most of them start a cluster. THREADS changes that.
ignored() {
  local tests=(cargo test --workspace --locked --no-fail-fast --test main -- --ignored)
  "${tests[@]}" --list "$@" | grep -c ': test$' || fail "no ignored test matches $*"
  "${tests[@]}" --test-threads "${THREADS:-2}" "$@"
}

# expect CODES FLAGS: does one run, which must end with one of the exit codes, such as 0 or '1|3|4'.
expect() {
  local wanted=$1 code=0
  shift
  ordeal "$@" --seed 1 --quiet --out "$out" || code=$?
  [[ $code =~ ^($wanted)$ ]] || fail "expected exit code $wanted, got $code: ordeal $*"
}

clean_up() {
  if [ $? = 0 ]; then rm -rf "$out"; else echo "the runs are in $out" >&2; fi

  local job
  for job in $(jobs -pr); do kill -- "-$job" || true; done
}

# Runs the parts that the arguments name, or all in PARTS.
main() {
  local part
  [ $# != 0 ] || set -- "${PARTS[@]}"
  for part; do
    declare -F "part_$part" >/dev/null && continue
    echo "usage: $0 [PART]...    parts: ${PARTS[*]}" >&2
    [ "$part" != --help ] || exit 0
    exit 64
  done
  out=$(mktemp -d)
  # Some servers run as other users.
  chmod 755 "$out"
  trap clean_up EXIT
  packages curl jq procps python3-venv xz-utils
  for part; do
    step "$part"
    "part_$part"
    if pgrep -af "$out"; then fail "processes were left behind"; fi
  done
  step passed
}
