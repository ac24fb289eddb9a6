#!/usr/bin/env bash
# Installs Apache Kafka's broker and Java client in the cache, once, and prints their class path.
# KAFKA_VERSION chooses another release.
set -euo pipefail

jars=$("$(dirname "$0")/maven-env.sh" "org.apache.kafka:kafka_2.13:${KAFKA_VERSION:-4.3.1}" org.slf4j:slf4j-simple:1.7.36)
echo "$jars/*"
