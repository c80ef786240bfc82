# Tests your database every night. Add this job to your .gitlab-ci.yml, change the lines after each "CHANGE", and
# create a pipeline schedule. The sandbox needs a privileged runner.
ordeal:
  image: rust:1.100-bookworm
  timeout: 2h
  rules:
    - if: $CI_PIPELINE_SOURCE == "schedule" || $CI_PIPELINE_SOURCE == "web"
  variables:
    # CHANGE: your system file or Compose file.
    NIGHTLY_SYSTEM: ./mydb.toml
    NIGHTLY_BUDGET: 1h
  script:
    # CHANGE: the command that builds your database.
    - make
    # CHANGE: Ordeal's repository, and a tag or branch of it.
    - git clone --depth 1 --branch main https://example.org/ordeal.git /tmp/ordeal
    - /tmp/ordeal/scripts/nightly-job
  cache:
    key: ordeal-$CI_JOB_NAME_SLUG
    when: always
    paths:
      - ordeal-nightly/programs
      - ordeal-nightly/campaign/campaign.jsonl
  artifacts:
    when: always
    paths:
      - ordeal-nightly/artifacts
      # Without a distributed cache, only the runner that wrote the journal has it.
      - ordeal-nightly/campaign/campaign*.jsonl
    reports:
      junit: ordeal-nightly/junit.xml
