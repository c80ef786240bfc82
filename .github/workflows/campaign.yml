# Runs the built-in store under the usual faults for ten minutes.
name: Short campaign

on:
  pull_request:
  workflow_dispatch:

permissions:
  contents: read

jobs:
  campaign:
    runs-on: ubuntu-24.04
    timeout-minutes: 45
    steps:
      - uses: actions/checkout@v7
      - run: sudo sysctl -w kernel.apparmor_restrict_unprivileged_userns=0
      - run: >-
          cargo run -p harness -- campaign --preset pull-request --out campaign
          --label "commit=$GITHUB_SHA" --github --junit junit.xml --unknown-is ok --artifacts artifacts
      - uses: actions/upload-artifact@v7
        if: always()
        with:
          name: campaign
          overwrite: true
          path: |
            artifacts
            junit.xml
