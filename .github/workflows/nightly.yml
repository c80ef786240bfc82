# What takes too long for CI: a campaign of all faults on three machines, a campaign on each shipped system, the
# measurements of recall, the long checks, the quick tests on Arm, and an installation as a user does it.
name: Nightly

on:
  schedule:
    - cron: "17 1 * * *"
  workflow_dispatch:

permissions:
  contents: read

jobs:
  part:
    strategy:
      fail-fast: false
      matrix:
        number: [1, 2, 3]
    runs-on: ubuntu-24.04
    timeout-minutes: 180
    steps:
      - uses: actions/checkout@v7
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: cargo install --locked --path harness
      # The journal of the last night has the open findings. They run first.
      - uses: actions/cache/restore@v6
        with:
          path: last/campaign.jsonl
          key: campaign-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: campaign-
      - run: scripts/nightly-job journal
        env:
          NIGHTLY_SYSTEM: node
          NIGHTLY_JOURNAL: last/campaign.jsonl
      # The job `result` fails if a run failed.
      - run: >-
          ordeal campaign --preset nightly --shard ${{ matrix.number }}/3 --out ordeal-nightly/campaign
          --label "commit=$GITHUB_SHA" || echo "exit code $?"
      - uses: actions/upload-artifact@v7
        with:
          name: part-${{ matrix.number }}
          overwrite: true
          path: ordeal-nightly/campaign
          retention-days: 3

  recall:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { name: built-in, flags: "" }
          - { name: by-file, flags: --system examples/node.toml }
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    steps:
      - uses: actions/checkout@v7
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      # Tries of the same build add up, so the next night does what this one could not finish.
      - uses: actions/cache@v6
        with:
          path: recall/recall.jsonl
          key: recall-${{ matrix.name }}-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: recall-${{ matrix.name }}-
      # Exit code 2 means that the time was over. An alarm on the healthy node gives 1.
      - run: >-
          timeout --foreground --preserve-status -s INT 5h
          cargo run -p harness -- recall ${{ matrix.flags }} --out recall || test $? = 2
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: recall-${{ matrix.name }}
          overwrite: true
          path: |
            recall/recall.md
            recall/recall.jsonl

  # These three need root, namespaces and /dev/fuse, and the databases of Debian 12.
  published:
    runs-on: ubuntu-24.04
    timeout-minutes: 330
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --volume /tmp
    steps:
      - uses: actions/checkout@v7
      - run: apt-get update
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: scripts/install-databases
      - run: sed -n 's/^install = "\(.*=.*\)"/\1/p' bugs/*.toml | sort -u | xargs scripts/install-databases
      - run: cargo install --locked --root /usr/local --path harness
      - run: cargo install --locked --root /usr/local --path drivers
      - uses: actions/cache@v6
        with:
          path: recall/*.jsonl
          key: published-${{ github.run_id }}-${{ github.run_attempt }}
          restore-keys: published-
      - run: timeout --foreground --preserve-status -s INT 5h ordeal recall --published bugs --out recall || test $? = 2
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: recall-published
          overwrite: true
          path: |
            recall/*.md
            recall/*.jsonl

  shipped:
    strategy:
      fail-fast: false
      matrix:
        include:
          - { system: etcd }
          - { system: etcd, name: etcd-3.5, install: etcd=3.5, binary: /opt/ordeal/etcd-3.5/bin/etcd }
          - { system: galera, variant: ":safe" }
          - { system: garage }
          - { system: minio }
          - { system: mongodb }
          - { system: mongodb-sharded }
          - { system: mysql-group }
          - { system: mysql-single }
          # The known entry for the version of Debian 12 would excuse every lost message.
          - { system: nats, variant: ":safe-stream", binary: /opt/nats-server }
          - { system: patroni }
          - { system: patroni-etcd }
          - { system: postgres }
          - { system: postgres-single }
          - { system: rabbitmq }
          - { system: redis, variant: ":documented" }
          - { system: sqlite }
          - { system: valkey-cluster }
          - { system: zookeeper }
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --volume /tmp
    steps:
      - uses: actions/checkout@v7
      - run: apt-get update
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      # Before 2.11, a consumer skips messages: docs/results/findings/nats-consumer.md
      - if: startsWith(matrix.system, 'nats')
        run: >-
          curl -fsSL https://github.com/nats-io/nats-server/releases/download/v2.15.1/nats-server-v2.15.1-linux-amd64.tar.gz
          | tar -xz -C /opt --strip-components 1
      - if: matrix.install
        run: scripts/install-databases ${{ matrix.install }}
      - uses: ./
        with:
          system: ${{ matrix.system }}${{ matrix.variant }}
          name: ${{ matrix.name }}
          budget: 20m
          binary: ${{ matrix.binary }}
          known: ${{ hashFiles(format('known/{0}.toml', matrix.system)) && format('known/{0}.toml', matrix.system) }}

  long:
    strategy:
      fail-fast: false
      matrix:
        part: [rustdoc, full-size, checkers, disks, exercisers, faults, verdicts, stored, planted-bugs, coverage, scenarios, liveness, recall, drivers, registry, shipped, libraries, couchdb, crash-bugs, browser, tour, archive, aarch64, other-tests]
    runs-on: ubuntu-24.04
    timeout-minutes: 120
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --volume /tmp
    steps:
      - uses: actions/checkout@v7
      - run: apt-get update
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/prepare-container
      - run: .ci/nightly ${{ matrix.part }}

  # The part `aarch64` above only emulates this processor.
  arm:
    runs-on: ubuntu-24.04-arm
    timeout-minutes: 60
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --volume /tmp
    steps:
      - uses: actions/checkout@v7
      - run: .ci/prepare-container
      - run: .ci/run tests live

  install:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
        with:
          fetch-depth: 0
      - uses: mamba-org/setup-micromamba@v3
        with:
          init-shell: none
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: cargo install --locked --git "file://$GITHUB_WORKSPACE" --rev "$GITHUB_SHA" harness checker drivers
      - run: scripts/install-databases redis
      - run: checker --help
      - run: ordeal --system redis --nodes 3 --nemesis none --time 10
        working-directory: ${{ runner.temp }}

  result:
    needs: part
    if: always()
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v7
      - run: cargo install --locked --path harness
      - uses: actions/download-artifact@v8
        with:
          pattern: part-*
          path: parts
      # Each artifact gets a directory of its own, unless it is the only one.
      - run: |
          if [ -f parts/campaign.jsonl ]; then parts=(parts); else parts=(parts/*); fi
          ordeal merge "${parts[@]}" --out last --github --junit junit.xml --unknown-is ok --artifacts artifacts
      - uses: actions/cache/save@v6
        if: always()
        with:
          path: last/campaign.jsonl
          key: campaign-${{ github.run_id }}-${{ github.run_attempt }}
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: result
          overwrite: true
          path: |
            artifacts
            junit.xml
            last/campaign.jsonl
