# Runs 3 metad, 3 segd and 3 routers with mutual TLS: `docker compose up --wait`.
# docs/install/compose.md says how to use the cluster.
name: seamlog

x-program: &program
  image: ${SEAMLOG_IMAGE:-localhost/seamlog:source}
  pull_policy: never # The service `init` builds the image.
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

x-service: &service
  <<: *program
  depends_on:
    init: { condition: service_completed_successfully }
  environment:
    - SEAM_CONFIG=/cluster/admin.toml
    - SEAM_LOG
    - OTEL_EXPORTER_OTLP_ENDPOINT
    - OTEL_EXPORTER_OTLP_HEADERS
    - OTEL_EXPORTER_OTLP_PROTOCOL
  volumes: ["cluster:/cluster:ro"]
  restart: unless-stopped
  stop_grace_period: 30s # A node hands its write heads over before it stops.

x-check: &check { interval: 2s, timeout: 10s, start_period: 5m }

x-metad: &metad
  <<: *service
  healthcheck: { <<: *check, test: [CMD, seam, ready, "127.0.0.1:7202"] }

# Only the nodes and the service `restore` get the variables for the bucket.
x-bucket-variables: &bucket-variables
  - SEAM_CONFIG=/cluster/admin.toml
  - SEAM_LOG
  - OTEL_EXPORTER_OTLP_ENDPOINT
  - OTEL_EXPORTER_OTLP_HEADERS
  - OTEL_EXPORTER_OTLP_PROTOCOL
  - AWS_ACCESS_KEY_ID
  - AWS_SECRET_ACCESS_KEY
  - AWS_SESSION_TOKEN
  - AWS_REGION
  - AWS_ENDPOINT_URL
  - AWS_ALLOW_HTTP
  - GOOGLE_SERVICE_ACCOUNT_KEY
  - AZURE_STORAGE_ACCOUNT_NAME
  - AZURE_STORAGE_ACCOUNT_KEY

x-segd: &segd
  <<: *service
  environment: *bucket-variables
  healthcheck: { <<: *check, test: [CMD, seam, ready, "127.0.0.1:7201"] }

x-router: &router
  <<: *service
  healthcheck: { <<: *check, test: [CMD, seam, ready, "127.0.0.1:7200"] }

services:
  # Writes the CA, the certificates and the settings. A later run keeps the keys.
  init:
    <<: *program
    build: { context: ., dockerfile: deploy/Containerfile }
    command: >-
      seam cluster init --dir /data --metad metad-1,metad-2,metad-3
      --segd segd-1,segd-2,segd-3 --router router-1,router-2,router-3
      --first-rule "allow User:ANONYMOUS all topic:*"
      --first-rule "allow User:ANONYMOUS all group:*"
      --first-rule "allow User:ANONYMOUS all transactional-id:*"
      --first-rule "allow User:ANONYMOUS describe cluster"
      --first-rule "allow User:ANONYMOUS describe-configs cluster"
    volumes: ["cluster:/data"]

  metad-1:
    <<: *metad
    command: metad --config /cluster/metad-1.toml --set data_dir=/data
    volumes: ["cluster:/cluster:ro", "metad-1:/data"]
  metad-2:
    <<: *metad
    command: metad --config /cluster/metad-2.toml --set data_dir=/data
    volumes: ["cluster:/cluster:ro", "metad-2:/data"]
  metad-3:
    <<: *metad
    command: metad --config /cluster/metad-3.toml --set data_dir=/data
    volumes: ["cluster:/cluster:ro", "metad-3:/data"]

  # After all volumes are lost, `docker compose run --rm restore` fills that of metad-1 from the
  # bucket. The other two members may run, because only metad-1 bootstraps a cluster.
  restore:
    <<: *program
    profiles: [restore]
    init: true
    depends_on: [metad-2, metad-3]
    environment: *bucket-variables
    entrypoint: >-
      metad --config /cluster/metad-1.toml --set data_dir=/data
      --restore-if-blank -- --bucket=${SEAMLOG_BUCKET:-}
    volumes: ["cluster:/cluster:ro", "metad-1:/data"]

  segd-1:
    <<: *segd
    command: >-
      segd --config /cluster/segd-1.toml --set data_dir=/data
      --set bucket.url=${SEAMLOG_BUCKET:-}
    volumes: ["cluster:/cluster:ro", "segd-1:/data"]
  segd-2:
    <<: *segd
    command: >-
      segd --config /cluster/segd-2.toml --set data_dir=/data
      --set bucket.url=${SEAMLOG_BUCKET:-}
    volumes: ["cluster:/cluster:ro", "segd-2:/data"]
  segd-3:
    <<: *segd
    command: >-
      segd --config /cluster/segd-3.toml --set data_dir=/data
      --set bucket.url=${SEAMLOG_BUCKET:-}
    volumes: ["cluster:/cluster:ro", "segd-3:/data"]

  # Kafka clients act as User:ANONYMOUS without a login, so only this machine may reach them. Those
  # on the host use the published ports, and those in containers the listener `inside`.
  router-1:
    <<: *router
    command: >-
      router --config /cluster/router-1.toml --set advertise=router-1 --set kafka.auth=none
      --set kafka.listen=0.0.0.0:9092 --set kafka.advertise=127.0.0.1:9092
      --set kafka.listeners.inside.listen=0.0.0.0:19092 --set kafka.listeners.inside.auth=none
      --set kafka.listeners.inside.advertise=router-1
    ports: ["${SEAMLOG_ADDRESS:-127.0.0.1}:7000:7000/udp", "127.0.0.1:9092:9092"]
  router-2:
    <<: *router
    command: >-
      router --config /cluster/router-2.toml --set advertise=router-2 --set kafka.auth=none
      --set kafka.listen=0.0.0.0:9093 --set kafka.advertise=127.0.0.1:9093
      --set kafka.listeners.inside.listen=0.0.0.0:19092 --set kafka.listeners.inside.auth=none
      --set kafka.listeners.inside.advertise=router-2
    ports: ["${SEAMLOG_ADDRESS:-127.0.0.1}:7010:7000/udp", "127.0.0.1:9093:9093"]
  router-3:
    <<: *router
    command: >-
      router --config /cluster/router-3.toml --set advertise=router-3 --set kafka.auth=none
      --set kafka.listen=0.0.0.0:9094 --set kafka.advertise=127.0.0.1:9094
      --set kafka.listeners.inside.listen=0.0.0.0:19092 --set kafka.listeners.inside.auth=none
      --set kafka.listeners.inside.advertise=router-3
    ports: ["${SEAMLOG_ADDRESS:-127.0.0.1}:7020:7000/udp", "127.0.0.1:9094:9094"]

  # It acts as the admin. `docker compose logs console` prints its address, with the token.
  console:
    <<: *service
    command: seam console --listen 0.0.0.0:7300
    environment: [SEAM_CONFIG=/cluster/admin.toml, SEAM_TRACE_URL]
    ports: ["127.0.0.1:7300:7300"]

  # This is the admin: `docker compose run --rm seam status`. In the profile `watch` it also
  # serves the metrics of topics and groups.
  seam:
    <<: *service
    profiles: [watch]
    init: true # The first process of a container would ignore Ctrl-C.
    entrypoint: [seam]
    command: metrics --config /cluster/monitor.toml --listen 0.0.0.0:7203 --wait forever

  # These three ask for no password, so only this machine may reach them.
  prometheus:
    image: prom/prometheus:v3.5.0
    profiles: [watch]
    restart: unless-stopped
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./deploy/compose/prometheus.yaml:/etc/prometheus/prometheus.yml:ro,z
      - ./deploy/watch:/etc/seamlog:ro,z
      - prometheus:/prometheus
  grafana:
    image: grafana/grafana:12.1.0
    profiles: [watch]
    restart: unless-stopped
    ports: ["127.0.0.1:3000:3000"]
    environment:
      GF_AUTH_ANONYMOUS_ENABLED: "true"
      GF_DASHBOARDS_DEFAULT_HOME_DASHBOARD_PATH: /etc/seamlog/overview.json
    volumes:
      - ./deploy/compose/datasources.yaml:/etc/grafana/provisioning/datasources/seamlog.yaml:ro,z
      - ./deploy/compose/dashboards.yaml:/etc/grafana/provisioning/dashboards/seamlog.yaml:ro,z
      - ./deploy/watch:/etc/seamlog:ro,z
  jaeger:
    image: jaegertracing/all-in-one:1.62.0
    profiles: [watch]
    restart: unless-stopped
    ports: ["127.0.0.1:16686:16686"]
    environment:
      COLLECTOR_OTLP_GRPC_HOST_PORT: 0.0.0.0:4317
      MEMORY_MAX_TRACES: "10000"

volumes:
  cluster:
  metad-1:
  metad-2:
  metad-3:
  segd-1:
  segd-2:
  segd-3:
  prometheus:
