# One node of each service of Draft, with TLS. See docs/guide/containers.md.
#
#   docker compose up --detach --wait
#   docker compose run --rm dctl status
name: draft

x-container: &container
  image: ${DRAFT_IMAGE:-localhost/draft:0.10.1}
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]

x-service: &service
  <<: *container
  restart: unless-stopped
  stop_grace_period: 45s
  depends_on:
    secrets: {condition: service_completed_successfully}

x-healthcheck: &healthcheck
  interval: 5s
  timeout: 3s
  start_period: 60s

x-environment: &environment
  DRAFT_SERVICE_ENV: production
  DRAFT_SERVICE_ENTRYPOINT: https://blueprint:2221
  DRAFT_SERVICE_NETWORK_BIND_ADDRESS: 0.0.0.0
  DRAFT_SERVICE_NETWORK_TLS_CA: /etc/draft/ca.pem
  DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE: /etc/draft/machine.pem
  DRAFT_SERVICE_NETWORK_TLS_KEY: /etc/draft/machine.key
  DRAFT_SERVICE_NETWORK_TLS_CLIENT_REQUIRED: "true"
  DRAFT_SERVICE_NETWORK_PEERS: draft-machine
  DRAFT_SERVICE_NETWORK_OPERATORS: operator,console
  DRAFT_SERVICE_NETWORK_OPERATOR_LOOPBACK: never

services:
  # Makes the certificates and secrets, and at later starts renews those that are due.
  # It is root, because new volumes belong to root.
  secrets:
    <<: *container
    user: "0:0"
    cap_add: [CHOWN, DAC_OVERRIDE]
    network_mode: none
    command:
      [dctl, machine, secrets, --to=/secrets, --owner=65532, --host=blueprint, --host=catalyst,
       --host=fuse, --host=draco, --host=drasi]
    volumes: ["authority:/secrets/authority", "platform:/secrets/platform", "operator:/secrets/operator"]

  blueprint:
    <<: *service
    command: [blueprint]
    environment:
      <<: *environment
      DRAFT_SERVICE_NETWORK_INTERNAL_HOST: blueprint
      DRAFT_RAFT_NODE_ID: blueprint
      DRAFT_RAFT_HOST: blueprint
      DRAFT_RAFT_SCHEME: https
      DRAFT_RAFT_SECRET_FILE: /etc/draft/blueprint.secret
      DRAFT_BROKERS_CATALYST_URL: https://catalyst:2220
    volumes: ["platform:/etc/draft:ro", "blueprint:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, dctl, probe, "http://127.0.0.1:2421/readyz?registered"]

  catalyst:
    <<: *service
    command: [catalyst]
    environment:
      <<: *environment
      DRAFT_SERVICE_NETWORK_INTERNAL_HOST: catalyst
      DRAFT_CATALYST_DEVICES_SECRET: /etc/draft/devices.secret
    volumes: ["platform:/etc/draft:ro", "catalyst:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, dctl, probe, "http://127.0.0.1:2420/readyz?registered"]

  fuse:
    <<: *service
    command: [fuse]
    environment:
      <<: *environment
      DRAFT_SERVICE_NETWORK_INTERNAL_HOST: fuse
      DRAFT_FUSE_LISTENER_ADDRESS: 0.0.0.0
      DRAFT_FUSE_HAPROXY_ENABLED: "true"
      DRAFT_FUSE_HAPROXY_STOP: "true"
    ports: ["127.0.0.1:18080:18080"] # the entry port
    volumes: ["platform:/etc/draft:ro", "fuse:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, dctl, probe, "http://127.0.0.1:18101/readyz?registered"]

  draco:
    <<: *service
    command: [draco]
    environment:
      <<: *environment
      DRAFT_SERVICE_NETWORK_INTERNAL_HOST: draco
      DRAFT_RAFT_NODE_ID: draco
      DRAFT_RAFT_HOST: draco
      DRAFT_RAFT_SCHEME: https
      DRAFT_RAFT_SECRET_FILE: /etc/draft/draco.secret
      DRAFT_BROKERS_CATALYST_URL: https://catalyst:2220
      DRAFT_DRACO_KEYS: /etc/draft/draco-keys
    volumes: ["platform:/etc/draft:ro", "draco:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, dctl, probe, "http://127.0.0.1:2430/readyz?registered"]

  drasi:
    <<: *service
    command: [drasi]
    environment:
      <<: *environment
      DRAFT_SERVICE_NETWORK_INTERNAL_HOST: drasi
      DRAFT_RAFT_NODE_ID: drasi
      DRAFT_RAFT_HOST: drasi
      DRAFT_RAFT_SCHEME: https
      DRAFT_RAFT_SECRET_FILE: /etc/draft/drasi.secret
      DRAFT_BROKERS_CATALYST_URL: https://catalyst:2220
    volumes: ["platform:/etc/draft:ro", "drasi:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, dctl, probe, "http://127.0.0.1:2440/readyz?registered"]

  console:
    <<: *service
    command: [console]
    environment:
      <<: *environment
      DRAFT_SERVICE_NETWORK_INTERNAL_HOST: console
      DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE: /etc/draft/console.pem
      DRAFT_SERVICE_NETWORK_TLS_KEY: /etc/draft/console.key
      DRAFT_SERVICE_NETWORK_TLS_CLIENT_REQUIRED: "false" # browsers come with an invitation
      DRAFT_SERVICE_CONSOLE_URL: https://localhost:2300
    ports: ["127.0.0.1:2300:2300"]
    volumes: ["platform:/etc/draft:ro", "console:/data"]
    healthcheck:
      <<: *healthcheck
      test: [CMD, dctl, probe, "http://127.0.0.1:2400/readyz?registered"]

  dctl:
    <<: *container
    profiles: [tools]
    entrypoint: [dctl]
    working_dir: /etc/draft
    volumes: ["operator:/etc/draft:ro", "backups:/data"]

volumes:
  backups:
  authority:
  platform:
  operator:
  blueprint:
  catalyst:
  fuse:
  draco:
  drasi:
  console:
