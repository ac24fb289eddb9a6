# Three nodes behind a load balancer, on one machine: see docs/operations/containers.md, also for the variables.
name: roost-cluster

x-restricted: &restricted
  read_only: true
  cap_drop: [ALL]
  security_opt: [no-new-privileges]

# The service `setup` builds this image.
x-image: &image localhost/roost-node:${ROOST_VERSION:-latest}

x-server: &server
  <<: *restricted
  restart: always
  # Port 443 without a capability. It applies to the container's own network only.
  sysctls:
    net.ipv4.ip_unprivileged_port_start: 443
  logging:
    driver: json-file
    options:
      max-size: 100m

x-node: &node
  <<: *server
  image: *image
  pull_policy: never
  depends_on:
    setup:
      condition: service_completed_successfully
  stop_grace_period: 30s
  mem_limit: ${ROOST_MEMORY:-2g}
  # The addresses are fixed, so a node finds the others without the engine's DNS server.
  extra_hosts:
    - node-1:${ROOST_SUBNET:-172.30.76}.11
    - node-2:${ROOST_SUBNET:-172.30.76}.12
    - node-3:${ROOST_SUBNET:-172.30.76}.13

x-environment: &environment
  ROOST_HUB__NAME: ${ROOST_HUB:-localhost}
  ROOST_PROXY__FROM: ${ROOST_SUBNET:-172.30.76}.10

services:
  # Runs before the nodes, and exits. It is root, so that it can give the files in new volumes to the nodes' account.
  setup:
    <<: *restricted
    image: *image
    pull_policy: never
    build:
      context: ../../..
      dockerfile: node/package/container/Containerfile
      args:
        BASE: ${ROOST_BASE:-docker.io/library/debian:12-slim}
        VERSION: ${ROOST_VERSION:-}
    entrypoint: [bash, /setup.sh]
    user: "0:0"
    cap_add: [CHOWN, DAC_OVERRIDE, FOWNER]
    network_mode: none
    healthcheck:
      disable: true
    environment:
      HUB: ${ROOST_HUB:-localhost}
    volumes:
      - ./setup.sh:/setup.sh:ro,z
      - operator:/var/lib/roost
      - keys-1:/keys/1
      - keys-2:/keys/2
      - keys-3:/keys/3

  node-1:
    <<: *node
    environment:
      <<: *environment
      ROOST_CLUSTER__NODE_ID: 1
    networks:
      cluster:
        ipv4_address: ${ROOST_SUBNET:-172.30.76}.11
    volumes:
      - ./node.toml:/etc/roost/node.toml:ro,z
      - keys-1:/etc/roost/keys:ro
      - data-1:/var/lib/roost

  node-2:
    <<: *node
    environment:
      <<: *environment
      ROOST_CLUSTER__NODE_ID: 2
    networks:
      cluster:
        ipv4_address: ${ROOST_SUBNET:-172.30.76}.12
    volumes:
      - ./node.toml:/etc/roost/node.toml:ro,z
      - keys-2:/etc/roost/keys:ro
      - data-2:/var/lib/roost

  node-3:
    <<: *node
    environment:
      <<: *environment
      ROOST_CLUSTER__NODE_ID: 3
    networks:
      cluster:
        ipv4_address: ${ROOST_SUBNET:-172.30.76}.13
    volumes:
      - ./node.toml:/etc/roost/node.toml:ro,z
      - keys-3:/etc/roost/keys:ro
      - data-3:/var/lib/roost

  balancer:
    <<: *server
    image: localhost/roost-balancer
    pull_policy: never
    build:
      context: ../../..
      dockerfile: node/package/container/balancer.Containerfile
      args:
        BASE: ${ROOST_BASE:-docker.io/library/debian:12-slim}
    extra_hosts:
      - node-1:${ROOST_SUBNET:-172.30.76}.11
      - node-2:${ROOST_SUBNET:-172.30.76}.12
      - node-3:${ROOST_SUBNET:-172.30.76}.13
      # For the service `roost`, which shares this container's network.
      - ${ROOST_HUB:-localhost}:127.0.0.1
    networks:
      cluster:
        ipv4_address: ${ROOST_SUBNET:-172.30.76}.10
    ports:
      - ${ROOST_PUBLISH:-127.0.0.1}:443:443
      - ${ROOST_PUBLISH:-127.0.0.1}:5671:5671
      - ${ROOST_PUBLISH:-127.0.0.1}:8600:8600
      - ${ROOST_PUBLISH:-127.0.0.1}:8883:8883
    volumes:
      - ./haproxy.cfg:/etc/haproxy/haproxy.cfg:ro,z

  # The command line, as the hub's owner: `docker compose run --rm roost cluster status`.
  roost:
    <<: *restricted
    profiles: [tools]
    image: *image
    pull_policy: never
    command: [--help]
    # Process 1 would ignore Ctrl-C.
    init: true
    # With `service:balancer`, a command could recreate the balancer, and so disconnect all devices.
    network_mode: container:${COMPOSE_PROJECT_NAME}-balancer-1
    healthcheck:
      disable: true
    environment:
      ROOST_CONNECTION_STRING: "@/var/lib/roost/owner.key"
      ROOST_CA: /var/lib/roost/pki/ca.pem
      TMPDIR: /var/lib/roost
    volumes:
      - operator:/var/lib/roost

networks:
  cluster:
    ipam:
      config:
        - subnet: ${ROOST_SUBNET:-172.30.76}.0/24

volumes:
  operator:
  keys-1:
  keys-2:
  keys-3:
  data-1:
  data-2:
  data-3:
