# A one-node hub for tests and development: see docs/guides/testing.md. It packs ./roost, which `make build` leaves.
# The base needs a C library at least as new as that of the machine that built the binary.
ARG BASE=debian:12-slim
FROM ${BASE}

COPY roost /usr/local/bin/roost

ENV ROOST_DATA=/data ROOST_DEV_HOSTNAME=localhost
VOLUME /data
EXPOSE 443 5671 8883 9093
HEALTHCHECK --interval=2s --timeout=10s --start-period=60s CMD ["roost", "cluster", "status"]
ENTRYPOINT ["roost", "dev", "--listen", "0.0.0.0"]
