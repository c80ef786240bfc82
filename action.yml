name: Ordeal
description: Tests a database under faults, and remembers the findings from night to night

inputs:
  system:
    description: A system file, a Compose file, or the name of a shipped system
    required: true
  budget:
    description: Time limit of the campaign, without the installation
    default: 1h
  known:
    description: File of known failures
  binary:
    description: The binary or image to test
  flags:
    description: More flags of `ordeal campaign`, split at white space
  name:
    description: Keeps apart the journals and artifacts of jobs whose other inputs and processor are the same
  drivers:
    description: Drivers to install beside those that the system file names
  journal:
    description: A journal to begin with if the cache has none, such as that of an earlier night's artifact

runs:
  using: composite
  steps:
    - id: keys
      shell: bash
      run: |
        "$GITHUB_ACTION_PATH/scripts/nightly-job" keys >>"$GITHUB_OUTPUT"
      env:
        NIGHTLY_SYSTEM: ${{ inputs.system }}
        NIGHTLY_BINARY: ${{ inputs.binary }}
        NIGHTLY_DRIVERS: ${{ inputs.drivers }}
        NIGHTLY_KNOWN: ${{ inputs.known }}
        NIGHTLY_FLAGS: ${{ inputs.flags }}
        NIGHTLY_NAME: ${{ inputs.name }}

    - id: programs
      uses: actions/cache/restore@v6
      with:
        path: ordeal-nightly/programs
        key: ${{ steps.keys.outputs.programs }}
    - shell: bash
      run: |
        "$GITHUB_ACTION_PATH/scripts/nightly-job" install
      env:
        NIGHTLY_SYSTEM: ${{ inputs.system }}
        NIGHTLY_BINARY: ${{ inputs.binary }}
        NIGHTLY_DRIVERS: ${{ inputs.drivers }}
    # At once: actions/cache would save nothing after a night with a finding.
    - if: steps.programs.outputs.cache-hit != 'true'
      uses: actions/cache/save@v6
      with:
        path: ordeal-nightly/programs
        key: ${{ steps.keys.outputs.programs }}

    # A cache cannot change, so each attempt saves its own, and restores the newest. A job whose binary or flags
    # have changed goes on with the newest journal of its system.
    - id: journal
      uses: actions/cache/restore@v6
      with:
        path: ordeal-nightly/campaign/campaign.jsonl
        key: ${{ steps.keys.outputs.name }}-${{ github.run_id }}-${{ github.run_attempt }}
        restore-keys: "${{ steps.keys.outputs.name }}-\n${{ steps.keys.outputs.family }}-"
    - shell: bash
      run: |
        "$GITHUB_ACTION_PATH/scripts/nightly-job" prepare
        "$GITHUB_ACTION_PATH/scripts/nightly-job" journal
        exec "$GITHUB_ACTION_PATH/scripts/nightly-job" campaign
      env:
        NIGHTLY_SYSTEM: ${{ inputs.system }}
        NIGHTLY_BINARY: ${{ inputs.binary }}
        NIGHTLY_BUDGET: ${{ inputs.budget }}
        NIGHTLY_KNOWN: ${{ inputs.known }}
        NIGHTLY_FLAGS: ${{ inputs.flags }}
        NIGHTLY_JOURNAL: ${{ inputs.journal }}
    - if: always() && steps.journal.outcome == 'success'
      uses: actions/cache/save@v6
      with:
        path: ordeal-nightly/campaign/campaign.jsonl
        key: ${{ steps.keys.outputs.name }}-${{ github.run_id }}-${{ github.run_attempt }}
    # GitHub deletes a cache after seven days without use, so the journal is also an artifact.
    - if: always() && steps.journal.outcome == 'success'
      uses: actions/upload-artifact@v7
      with:
        name: ${{ steps.keys.outputs.name }}-${{ github.run_attempt }}
        path: |
          ordeal-nightly/artifacts
          ordeal-nightly/junit.xml
          ordeal-nightly/campaign/campaign*.jsonl
