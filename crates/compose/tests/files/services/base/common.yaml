services:
  common:
    image: db:1
    command: [base]
    environment: [A=base, B=base]
    volumes: [./conf:/conf, ./old:/replaced]
    tmpfs: /run
    healthcheck: { test: [CMD, base], retries: 7 }
