# Three nodes on one machine: `docker compose up`. See docs/containers.md.
name: seshat

x-container: &container
  image: seshat:local
  pull_policy: never
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-node: &node
  <<: *container
  depends_on:
    secrets:
      condition: service_completed_successfully
  restart: unless-stopped
  # A node may take 20 s to stop.
  stop_grace_period: 30s
  healthcheck:
    test: [CMD, curl, --fail-with-body, --silent, --noproxy, "*", "http://127.0.0.1:9090/ready"]
    interval: 5s
    timeout: 3s
    start_period: 60s

x-environment: &environment
  # A bootstrap needs all three volumes to be empty.
  SESHAT_BOOTSTRAP: "yes"
  SESHAT_INITIAL_MEMBERS: 1=node-1:7379,2=node-2:7379,3=node-3:7379
  SESHAT_INTERNAL_ADDR: 0.0.0.0:7379
  SESHAT_CLUSTER_SECRET_FILE: /etc/seshat/secrets/cluster-secret
  SESHAT_PASSWORD_FILE: /etc/seshat/secrets/password

services:
  # Builds the image, and generates the cluster secret and the password at the first start.
  secrets:
    <<: *container
    build: .
    network_mode: none
    entrypoint: [bash, -euo, pipefail, -c]
    command:
      - |
        umask 077
        cd /etc/seshat/secrets
        for name in cluster-secret password; do
          [ -s "$$name" ] || head -c 32 /dev/urandom | basenc --base16 >"$$name"
        done
        sync cluster-secret password .
    volumes: ["secrets:/etc/seshat/secrets"]

  node-1:
    <<: *node
    environment:
      <<: *environment
      SESHAT_NODE_ID: "1"
      SESHAT_ADVERTISE_CLIENT_ADDR: 127.0.0.1:6379
      SESHAT_ADVERTISE_ADMIN_ADDR: node-1:9090
    ports: ["127.0.0.1:6379:6379", "127.0.0.1:7379:7379", "127.0.0.1:9090:9090"]
    volumes: ["node-1:/var/lib/seshat", "secrets:/etc/seshat/secrets:ro"]

  node-2:
    <<: *node
    environment:
      <<: *environment
      SESHAT_NODE_ID: "2"
      SESHAT_ADVERTISE_CLIENT_ADDR: 127.0.0.1:6380
      SESHAT_ADVERTISE_ADMIN_ADDR: node-2:9090
    ports: ["127.0.0.1:6380:6379", "127.0.0.1:7380:7379", "127.0.0.1:9091:9090"]
    volumes: ["node-2:/var/lib/seshat", "secrets:/etc/seshat/secrets:ro"]

  node-3:
    <<: *node
    environment:
      <<: *environment
      SESHAT_NODE_ID: "3"
      SESHAT_ADVERTISE_CLIENT_ADDR: 127.0.0.1:6381
      SESHAT_ADVERTISE_ADMIN_ADDR: node-3:9090
    ports: ["127.0.0.1:6381:6379", "127.0.0.1:7381:7379", "127.0.0.1:9092:9090"]
    volumes: ["node-3:/var/lib/seshat", "secrets:/etc/seshat/secrets:ro"]

volumes:
  secrets:
  node-1:
  node-2:
  node-3:
