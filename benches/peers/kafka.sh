#!/usr/bin/env bash
# Three Apache Kafka brokers on loopback, each also a controller. Two topics have four partitions, three replicas and
# min.insync.replicas=2: `flushed` has flush.messages=1, and `default` never waits for the disk.
#
#   kafka.sh start                      plaintext on 127.0.0.1:19091, :19092 and :19093
#   kafka.sh start IP CERTIFICATE KEY   one broker without topics instead: plaintext on IP:19091, and TLS on IP:19094
#   kafka.sh stop
set -euo pipefail

here=$(dirname "$0")
data=${ROOST_CACHE:-$HOME/.cache/roost}/peers/data/kafka
cluster=cm9vc3QtYmVuY2hlcy0wMQ
# The heap and collector of Kafka's own start script.
broker_options=(-server -Xms1g -Xmx1g -XX:+UseG1GC -XX:MaxGCPauseMillis=20 -XX:InitiatingHeapOccupancyPercent=35)
tool_options=(-XX:TieredStopAtLevel=1 -XX:+UseSerialGC)

configure() { # number of the node
  cat <<CONF
node.id=$1
process.roles=broker,controller
listeners=PLAINTEXT://127.0.0.1:1909$1,CONTROLLER://127.0.0.1:1919$1
controller.listener.names=CONTROLLER
controller.quorum.voters=1@127.0.0.1:19191,2@127.0.0.1:19192,3@127.0.0.1:19193
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT
log.dirs=$data/n$1
CONF
}

# Overrides the lines of `configure`.
configure_single() { # IP CERTIFICATE KEY
  { cat "$3" && openssl x509 -in "$2"; } >"$data/keys.pem"
  cat <<CONF
listeners=PLAINTEXT://$1:19091,SSL://$1:19094,CONTROLLER://$1:19191
controller.quorum.voters=1@$1:19191
listener.security.protocol.map=PLAINTEXT:PLAINTEXT,SSL:SSL,CONTROLLER:PLAINTEXT
ssl.keystore.type=PEM
ssl.keystore.location=$data/keys.pem
CONF
}

start() {
  CLASSPATH=$("$here/../../scripts/kafka-env.sh")
  export CLASSPATH
  rm -rf "$data"
  mkdir -p "$data"
  local node nodes=$(($# ? 1 : 3))
  for node in $(seq "$nodes"); do
    configure "$node" >"$data/n$node.properties"
    [ $# -eq 0 ] || configure_single "$@" >>"$data/n$node.properties"
    (
      java "${tool_options[@]}" kafka.tools.StorageTool format -t "$cluster" -c "$data/n$node.properties"
      exec java "${broker_options[@]}" kafka.Kafka "$data/n$node.properties"
    ) >"$data/n$node.log" 2>&1 &
    echo $! >>"$data/pids"
  done
  for _ in $(seq 720); do
    xargs kill -0 <"$data/pids" 2>/dev/null || break
    if [ "$(grep -l 'Kafka Server started' "$data"/n?.log | wc -l)" -eq "$nodes" ]; then
      [ $# -eq 0 ] || return 0
      java "${tool_options[@]}" -Dorg.slf4j.simpleLogger.defaultLogLevel=error "$here/KafkaTopics.java" 127.0.0.1:19091
      return
    fi
    sleep 0.25
  done
  echo "error: the Kafka cluster does not serve; its logs end with:" >&2
  tail "$data"/n?.log >&2
  exit 1
}

case ${1:-} in
  start) start "${@:2}" ;;
  stop) "$here/stop.sh" "$data" ;;
  *) sed -n '2,7s/^# \{0,1\}//p' "$0" >&2 && exit 2 ;;
esac
