# Three nodes on one Docker host, for development. See ../README.md.
name: ringfort

x-node: &node
  image: &image localhost/ringfort:3.0.0
  pull_policy: never
  depends_on:
    secrets: {condition: service_completed_successfully}
  command: [server]
  healthcheck:
    test: [CMD, ringfort, status]
    interval: 5s
    start_period: 1m
  restart: unless-stopped
  stop_grace_period: 30s
  mem_limit: 1g # A node sizes its caches and buffers by this limit.
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-options: &options
  RINGFORT_DATA_DIR: /var/lib/ringfort
  RINGFORT_INITIAL_MEMBERS: n1@n1:8379,n2@n2:8379,n3@n3:8379
  RINGFORT_CLIENT_LISTEN: 0.0.0.0:6379
  RINGFORT_PEER_LISTEN: 0.0.0.0:8379
  RINGFORT_HTTP_LISTEN: 0.0.0.0:9379
  RINGFORT_ALLOW_OPEN: http
  RINGFORT_SECRET_FILE: /etc/ringfort/secrets/secret
  RINGFORT_REQUIREPASS_FILE: /etc/ringfort/secrets/password
  RINGFORT_PASSWORD_FILE: /etc/ringfort/secrets/password # For subcommands.

services:
  # This service builds the image, and creates the cluster secret and the client password on the first start.
  secrets:
    image: *image
    pull_policy: never
    build: {context: ../.., dockerfile: packaging/docker/Dockerfile}
    command: [create-secret, /etc/ringfort/secrets/secret, /etc/ringfort/secrets/password]
    volumes: ["secrets:/etc/ringfort/secrets"]

  n1:
    <<: *node
    hostname: n1
    environment: {<<: *options, RINGFORT_ADVERTISE_CLIENT: "n1:6379", RINGFORT_ADVERTISE_PEER: "n1:8379"}
    ports: ["127.0.0.1:7001:6379", "127.0.0.1:9001:9379"]
    volumes: ["n1:/var/lib/ringfort", "secrets:/etc/ringfort/secrets:ro"]

  n2:
    <<: *node
    hostname: n2
    environment: {<<: *options, RINGFORT_ADVERTISE_CLIENT: "n2:6379", RINGFORT_ADVERTISE_PEER: "n2:8379"}
    ports: ["127.0.0.1:7002:6379", "127.0.0.1:9002:9379"]
    volumes: ["n2:/var/lib/ringfort", "secrets:/etc/ringfort/secrets:ro"]

  n3:
    <<: *node
    hostname: n3
    environment: {<<: *options, RINGFORT_ADVERTISE_CLIENT: "n3:6379", RINGFORT_ADVERTISE_PEER: "n3:8379"}
    ports: ["127.0.0.1:7003:6379", "127.0.0.1:9003:9379"]
    volumes: ["n3:/var/lib/ringfort", "secrets:/etc/ringfort/secrets:ro"]

volumes:
  secrets:
  n1:
  n2:
  n3:
