# Three nodes on one Docker host, for development. See ../README.md.
name: ringfort

x-node: &node
  image: ringfort:2.0.0-dev
  pull_policy: never
  depends_on:
    secrets: {condition: service_completed_successfully}
  entrypoint: [sh, -ec]
  command:
    - |
      name=$$(hostname)
      exec ringfort server --data-dir /var/lib/ringfort --node-name $$name \
          --initial-members n1@n1:8379,n2@n2:8379,n3@n3:8379 \
          --client-listen 0.0.0.0:6379 --advertise-client $$name:6379 \
          --peer-listen 0.0.0.0:8379 --advertise-peer $$name:8379 \
          --http-listen 0.0.0.0:9379 --allow-open http \
          --secret-file /etc/ringfort/secrets/secret --requirepass-file /etc/ringfort/secrets/password
  healthcheck:
    test: [CMD, ringfort, status, --password-file, /etc/ringfort/secrets/password]
    interval: 5s
    start_period: 1m
  restart: unless-stopped
  stop_grace_period: 30s
  mem_limit: 1g # A node sizes its caches and buffers by this limit.
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

services:
  # This service builds the image, and creates the cluster secret and the client password on the first start.
  secrets:
    image: ringfort:2.0.0-dev
    build: {context: ../.., dockerfile: packaging/docker/Dockerfile}
    entrypoint: [sh, -ec]
    command:
      - |
        cd /etc/ringfort/secrets
        umask 077
        for file in secret password; do
            [ -s $$file ] || head -c 24 /dev/urandom | base64 >$$file
        done
    volumes: ["secrets:/etc/ringfort/secrets"]

  n1:
    <<: *node
    hostname: n1
    ports: ["127.0.0.1:7001:6379", "127.0.0.1:9001:9379"]
    volumes: ["n1:/var/lib/ringfort", "secrets:/etc/ringfort/secrets:ro"]

  n2:
    <<: *node
    hostname: n2
    ports: ["127.0.0.1:7002:6379", "127.0.0.1:9002:9379"]
    volumes: ["n2:/var/lib/ringfort", "secrets:/etc/ringfort/secrets:ro"]

  n3:
    <<: *node
    hostname: n3
    ports: ["127.0.0.1:7003:6379", "127.0.0.1:9003:9379"]
    volumes: ["n3:/var/lib/ringfort", "secrets:/etc/ringfort/secrets:ro"]

volumes:
  secrets:
  n1:
  n2:
  n3:
