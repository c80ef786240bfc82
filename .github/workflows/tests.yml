# Checks each change.
name: Tests

on:
  push:
    branches: [main]
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    # The tests need root, namespaces and /dev/fuse, and expect the databases of Debian 12. The runner itself has a
    # plain user, and a MySQL that conflicts with MariaDB. `--init` reaps the processes that tests orphan.
    # /tmp is a volume, because the roots of the tests' containers cannot lie on an overlay.
    container:
      image: rust:1.100-bookworm
      options: --privileged --init --volume /tmp
    steps:
      - uses: actions/checkout@v7
      # Compose and actionlint come from conda-forge.
      - uses: mamba-org/setup-micromamba@v3
        with:
          micromamba-binary-path: /usr/local/bin/micromamba
          init-shell: none
      - run: .ci/prepare-container
      - run: .ci/run
