# The load balancer of compose.yaml in this folder: Debian's HAProxy, without root.
ARG BASE=docker.io/library/debian:12-slim
FROM ${BASE}

RUN apt-get update \
 && apt-get install --yes --no-install-recommends haproxy \
 && rm -rf /var/lib/apt/lists/*
COPY node/package/container/ready.sh /usr/bin/roost-ready
RUN chmod 0755 /usr/bin/roost-ready

USER haproxy
HEALTHCHECK --interval=5s --timeout=5s --start-period=2m CMD ["roost-ready"]
CMD ["haproxy", "-W", "-db", "-f", "/etc/haproxy/haproxy.cfg"]
