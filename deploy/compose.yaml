# Three nodes of the fleet in the parent directory, with PostgreSQL and NATS. No port is published.
# Set POSTGRES_PASSWORD and NATS_TOKEN, for example in deploy/.env. They go into URLs, so use only letters and digits.
name: skein

x-environment: &environment
  SKEIN_STORE: postgres://skein:${POSTGRES_PASSWORD:?set it to the output of openssl rand -hex 24}@postgres:5432/skein
  SKEIN_NATS: nats://${NATS_TOKEN:?set it to the output of openssl rand -hex 24}@nats:4222

x-node: &node
  build:
    context: ..
    dockerfile: deploy/Dockerfile
  init: true
  restart: unless-stopped
  stop_grace_period: 40s # running handlers get 25 s
  read_only: true
  tmpfs: [/tmp]
  cap_drop: [ALL]
  security_opt: ['no-new-privileges:true']
  depends_on:
    postgres: { condition: service_healthy }
    nats: { condition: service_healthy }

services:
  node-1:
    <<: *node
    environment: { <<: *environment, SKEIN_NODE: node-1 }
    volumes: ['node-1:/var/lib/skein']
  node-2:
    <<: *node
    environment: { <<: *environment, SKEIN_NODE: node-2 }
    volumes: ['node-2:/var/lib/skein']
  node-3:
    <<: *node
    environment: { <<: *environment, SKEIN_NODE: node-3 }
    volumes: ['node-3:/var/lib/skein']

  postgres:
    image: postgres:17
    restart: unless-stopped
    shm_size: 256m
    environment:
      POSTGRES_USER: skein
      POSTGRES_DB: skein
      POSTGRES_PASSWORD: ${POSTGRES_PASSWORD:?set it to the output of openssl rand -hex 24}
    volumes: ['postgres:/var/lib/postgresql/data']
    healthcheck:
      # Over TCP, because the server that creates the database listens only on its socket.
      test: [CMD, pg_isready, --host, 127.0.0.1, --username, skein]
      interval: 2s
      retries: 60

  nats:
    image: nats:2.11-alpine
    restart: unless-stopped
    command: [nats-server, --config, /etc/nats/skein.conf, --http_port, '8222']
    environment:
      # NATS parses the value. Without the inner quotes, it may take a token that starts with a digit for a number.
      NATS_TOKEN: '"${NATS_TOKEN:?set it to the output of openssl rand -hex 24}"'
    volumes: ['./nats.conf:/etc/nats/skein.conf:ro']
    healthcheck:
      test: [CMD, wget, -q, -O, /dev/null, 'http://127.0.0.1:8222/healthz']
      interval: 2s
      retries: 60

volumes:
  postgres:
  # Named, so that they outlast `docker compose down`. They have the erasures that a restored database may lack.
  node-1:
  node-2:
  node-3:
