# The store has no health check here, so only its port shows that it is up.
services:
  db:
    image: ./built/db.tar
    command: [store]
    init: true
    expose: [7000]
    volumes: ["data:/data"]
    environment: { STORE: "0.0.0.0:7000", DATA: /data, SWITCHES: "$SWITCHES" }
  tests:
    image: ./built/tests.tar
    command: [announce]
    init: true
    environment: { STORE: "db:7000" }
volumes:
  data:
