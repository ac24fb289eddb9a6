# A hub with fixed connection strings, for tests: see docs/guides/testing.md.
services:
  hub:
    image: roost
    build:
      context: .
      dockerfile: Containerfile
    environment:
      # Everybody knows this key, so the ports are published to this machine only.
      ROOST_DEV_KEY: a2V5LWZvci10ZXN0cy1vbmx5
      ROOST_DEV_HOSTNAME: localhost
      ROOST_DEV_DEVICES: /devices.csv
    volumes:
      - ./examples/testing/devices.csv:/devices.csv:ro,z
    ports:
      - 127.0.0.1:443:443
      - 127.0.0.1:5671:5671
      - 127.0.0.1:8883:8883
      - 127.0.0.1:9093:9093
