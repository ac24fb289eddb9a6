#!/bin/bash
# The health check of the images, which have no curl: prints the body of /readyz, and fails unless its status is 200.
#
#   roost-ready [HOST:PORT]      the node's `https.probes`; 127.0.0.1:9600 by default
address=${1:-127.0.0.1:9600}
if ! { exec 3<>"/dev/tcp/${address%:*}/${address##*:}"; } 2>/dev/null; then
  echo "nothing listens at $address: the node is starting or stopping, or https.probes has another value"
  exit 1
fi
printf 'GET /readyz HTTP/1.1\r\nHost: %s\r\nConnection: close\r\n\r\n' "$address" >&3
response=$(cat <&3)
echo "${response#*$'\r\n\r\n'}"
[[ $response == 'HTTP/1.'?' 200 '* ]]
