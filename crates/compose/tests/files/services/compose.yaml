version: "3.8"
name: shop
x-defaults: &defaults
  image: db:1
  restart: unless-stopped
  user: "999:999"
x-more: &more
  image: loses
  init: true
services:
  db:
    user: postgres
    <<: [*defaults, *more]
    hostname: primary
    container_name: shop_db
    working_dir: /srv
    read_only: "true"
    stop_signal: SIGINT
    stop_grace_period: 1m1.5s
    ports: ["5432:5432"]
    group_add: [mail, 77]
    stdin_open: true
    cap_add: [IPC_LOCK]
    ulimits: { nofile: 4096, memlock: { soft: 1024, hard: -1 } }
    sysctls: [net.core.somaxconn=1024]
    extra_hosts: ["old:10.20.20.9", "six=[::1]"]
    post_start: [{ command: touch 'a b', user: root, working_dir: /tmp, environment: [A=1] }]
    tmpfs: [/run, "/tmp:size=1m"]
    volumes:
      - /anonymous
      - data:/data:nocopy
      - ./base/../base:/conf:ro,z
      - { type: bind, source: base, target: /long/, read_only: true }
      - { type: tmpfs, target: /fast, tmpfs: { size: 4096 } }
    secrets: [key]
    configs: [{ source: settings, target: /etc/db.conf }]
    healthcheck: { test: check || exit 1, interval: 500ms, timeout: 2s, retries: 4, start_period: 1m }
    networks:
      back: { ipv4_address: 10.20.20.2, aliases: [sql] }
  schema:
    build: { context: base, dockerfile: Schema, target: last, args: [A=1, FROM_SHELL] }
    depends_on:
      db: { condition: service_healthy }
      debug: { condition: service_started, required: false }
    healthcheck: { disable: true }
    restart: on-failure
  app:
    extends: { file: base/common.yaml, service: common }
    command: [
      "own"
    ]
    environment: { B: own }
    volumes: [data:/replaced]
    tmpfs: [/own]
    healthcheck: { test: [CMD-SHELL, own] }
    deploy: { replicas: 2 }
    depends_on:
      schema: { condition: service_completed_successfully }
  worker:
    extends: app
    depends_on: [app]
    links: ["db:linked"]
    profiles: [load]
  debug:
    image: tools
    profiles: [debug]
volumes:
  data:
secrets:
  key: { file: base/common.yaml }
configs:
  settings: { file: base/common.yaml }
networks:
  back:
    driver: bridge
    ipam: { config: [{ subnet: 10.20.20.0/24 }] }
