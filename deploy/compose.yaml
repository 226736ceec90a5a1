# Three nodes with RabbitMQ, PostgreSQL, Prometheus and Grafana, and a worker that trains models, to try Footfall on one
# machine:
#
#	docker compose -f deploy/compose.yaml up --build
#
# The nodes do not authenticate callers, so all ports are for this machine only: nodes at 127.0.0.1:8080, 8082 and 8084
# (gRPC one port higher), Grafana at 3000, Prometheus at 9090. FOOTFALL_PASSWORD sets the password of broker, database
# and Grafana. `down --volumes` removes all data.
name: footfall

x-node: &node
  image: footfall:cpu
  build:
    context: ..
    dockerfile: deploy/docker/node.Dockerfile
  depends_on:
    rabbitmq: {condition: service_healthy}
    postgres: {condition: service_healthy}
  restart: unless-stopped
  # Longer than drain.timeout, in which the node hands over its shards.
  stop_grace_period: 45s
  read_only: true
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  # Warehouse and models, for all nodes and for the training. With several machines, use an object store.
  volumes: ["shared:/srv/footfall"]
  # Events are in RabbitMQ and checkpoints in PostgreSQL: a node needs no other persistent disk.
  tmpfs:
    - /tmp:mode=1777
    - /var/lib/footfall:uid=65532,gid=65532,mode=750
  healthcheck:
    test: [CMD, /usr/bin/footfall, health]
    interval: 5s
    timeout: 5s
    start_period: 60s
    retries: 3

x-environment: &environment
  FOOTFALL_INSECURE: "true"
  FOOTFALL_HTTP_LISTEN: 0.0.0.0:8080
  FOOTFALL_GRPC_LISTEN: 0.0.0.0:8081
  FOOTFALL_CLUSTER_LISTEN: 0.0.0.0:7946
  FOOTFALL_CLUSTER_JOIN: n1:7946,n2:7946,n3:7946
  FOOTFALL_LOG_URL: amqp://footfall:${FOOTFALL_PASSWORD:-footfall}@rabbitmq:5672/
  FOOTFALL_STORE_URL: postgres://footfall:${FOOTFALL_PASSWORD:-footfall}@postgres:5432/footfall?sslmode=disable
  FOOTFALL_WAREHOUSE_URL: file:/srv/footfall/warehouse
  FOOTFALL_MODELS_URL: file:/srv/footfall/models
  FOOTFALL_REPORTS_DIR: /srv/footfall/tmp # /tmp is in memory
  FOOTFALL_TIMEZONE: ${FOOTFALL_TIMEZONE:-UTC}
  FOOTFALL_CURRENCY: ${FOOTFALL_CURRENCY:-USD}
  FOOTFALL_CLOCK: ${FOOTFALL_CLOCK:-wall}
  FOOTFALL_MEMORY_LIMIT: ${FOOTFALL_MEMORY_LIMIT:-1536MiB} # of each node

services:
  n1:
    <<: *node
    environment: {<<: *environment, FOOTFALL_NODE_NAME: n1}
    ports: ["127.0.0.1:8080:8080", "127.0.0.1:8081:8081"]
  n2:
    <<: *node
    environment: {<<: *environment, FOOTFALL_NODE_NAME: n2}
    ports: ["127.0.0.1:8082:8080", "127.0.0.1:8083:8081"]
  n3:
    <<: *node
    environment: {<<: *environment, FOOTFALL_NODE_NAME: n3}
    ports: ["127.0.0.1:8084:8080", "127.0.0.1:8085:8081"]

  # It trains models on the events of this shop whenever the nodes ask for it.
  training:
    image: footfall:training
    build:
      context: ..
      dockerfile: deploy/docker/training.Dockerfile
    depends_on:
      n1: {condition: service_healthy}
    environment:
      FOOTFALL_NODE: n1:8081
      FOOTFALL_LOG_URL: amqp://footfall:${FOOTFALL_PASSWORD:-footfall}@rabbitmq:5672/
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    tmpfs:
      - /tmp:mode=1777
      - /var/lib/footfall:uid=65532,gid=65532,mode=750
    volumes: ["shared:/srv/footfall:ro"]

  rabbitmq:
    image: rabbitmq:3.13.7-management
    # RabbitMQ finds its data by this name.
    hostname: rabbitmq
    environment:
      RABBITMQ_DEFAULT_USER: footfall
      RABBITMQ_DEFAULT_PASS: ${FOOTFALL_PASSWORD:-footfall}
    volumes: ["rabbitmq:/var/lib/rabbitmq"]
    ports: ["127.0.0.1:5672:5672", "127.0.0.1:15672:15672"]
    restart: unless-stopped
    healthcheck:
      test: [CMD, rabbitmq-diagnostics, -q, check_port_connectivity]
      interval: 10s
      timeout: 10s
      start_period: 60s
      retries: 6

  postgres:
    image: postgres:17.6
    environment:
      POSTGRES_USER: footfall
      POSTGRES_DB: footfall
      POSTGRES_PASSWORD: ${FOOTFALL_PASSWORD:-footfall}
    volumes: ["postgres:/var/lib/postgresql/data"]
    restart: unless-stopped
    healthcheck:
      test: [CMD, pg_isready, --username=footfall, --dbname=footfall]
      interval: 5s
      timeout: 5s
      start_period: 30s
      retries: 6

  prometheus:
    image: prom/prometheus:v3.5.0
    command: [--config.file=/etc/footfall/prometheus.yml, --storage.tsdb.path=/prometheus]
    volumes:
      - ./prometheus/prometheus.yml:/etc/footfall/prometheus.yml:ro
      - ./prometheus/targets.compose.yml:/etc/footfall/targets.yml:ro
      - ./prometheus/rules:/etc/footfall/rules:ro
      - prometheus:/prometheus
    ports: ["127.0.0.1:9090:9090"]
    restart: unless-stopped
    healthcheck:
      test: [CMD, wget, -q, --spider, "http://127.0.0.1:9090/-/healthy"]
      interval: 10s
      timeout: 5s
      retries: 6

  grafana:
    image: grafana/grafana:12.1.1
    depends_on:
      prometheus: {condition: service_healthy}
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${FOOTFALL_PASSWORD:-footfall}
      # For the files in provisioning/.
      PROMETHEUS_URL: http://prometheus:9090
      DASHBOARDS: /etc/footfall/dashboards
      GF_ANALYTICS_REPORTING_ENABLED: "false"
      GF_ANALYTICS_CHECK_FOR_UPDATES: "false"
    volumes:
      - ./grafana/provisioning/datasources/prometheus.yml:/etc/grafana/provisioning/datasources/prometheus.yml:ro
      - ./grafana/provisioning/dashboards/footfall.yml:/etc/grafana/provisioning/dashboards/footfall.yml:ro
      - ./grafana/dashboards:/etc/footfall/dashboards:ro
      - grafana:/var/lib/grafana
    ports: ["127.0.0.1:3000:3000"]
    restart: unless-stopped
    healthcheck:
      test: [CMD, wget, -q, --spider, "http://127.0.0.1:3000/api/health"]
      interval: 10s
      timeout: 5s
      retries: 6

volumes:
  shared:
  rabbitmq:
  postgres:
  prometheus:
  grafana:
