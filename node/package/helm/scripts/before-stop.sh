#!/bin/bash
# Delays a pod's stop until every partition has a quorum of healthy replicas without its node.
#
# Readiness is not enough: a restarted node is ready before it has caught up, and a rolling update also stops a pod
# while another is unready. There is nothing to wait for if this node stays unready, or the release is being uninstalled.

# Services take a moment to stop sending new connections to a terminating pod.
sleep 3

# The running node's id, which the value `nodes` may no longer list.
id=$(tr '\0' '\n' </proc/1/environ | sed -n 's/^ROOST_CLUSTER__NODE_ID=//p')
failures=0
until roost cluster status --via "$RELEASE-nodes" --may-stop "$id"; do
  if roost-ready && getent hosts "$DOMAIN"; then
    failures=0
  elif ((++failures == 10)); then
    break
  fi
  sleep 1
done
