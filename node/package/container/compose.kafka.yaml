# Adds the port for Kafka clients to compose.yaml: see docs/operations/containers.md.
services:
  node-1: &node
    environment:
      ROOST_KAFKA__LISTEN: 0.0.0.0:9093
  node-2: *node
  node-3: *node

  balancer:
    ports:
      - ${ROOST_PUBLISH:-127.0.0.1}:9093:9093
