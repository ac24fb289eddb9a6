# shellcheck shell=bash
# The steps of test-kubernetes.sh in which an upgrade fails. None may cost the quorum.

first_chart=9d4441e # a commit with chart 0.1, whose pods share their files

upgrade() { # argument...
  helm upgrade roost "$CHART" --reuse-values "$@"
}

deployed_revision() {
  helm history roost --output json | jq '.[] | select(.status == "deployed").revision'
}

refuse_bad_upgrades() {
  local before
  before=$(containers)
  refuses_list no_such_key upgrade --set settings='no_such_key = 1'
  refuses_list 'has no tls.crt' upgrade --set tlsSecret=typo
  refuses_list 'has no node-1.pem' upgrade --set keysSecret=typo
  refuses roost-check upgrade --set image=localhost/roost-node:typo --timeout 15s
  eventually prints 'ErrImagePull|ImagePullBackOff' kubectl describe pod --selector job-name=roost-check >/dev/null
  signal STOP 0
  refuses_list 'roost-0 is not ready' upgrade --set podAnnotations.a=b
  refuses_list 'roost-0 is not ready' helm rollback roost 1
  helm rollback roost "$(deployed_revision)"
  signal CONT 0
  assert_members '1:0 2:1 3:2'
  prints "^$before\$" containers
}

# The settings are valid, but name a port that the node may not bind. Then the node of an old pod crashes.
fail_an_upgrade() { # the last pod
  local container
  upgrade --set-literal settings='mqtt.listen = ["0.0.0.0:80"]'
  eventually prints 'CrashLoopBackOff +[2-9]' kubectl get pod "$1"
  prints 'Permission denied' kubectl logs --tail 5 "$1"
  container=$(containers | cut -d ' ' -f 1)
  signal KILL 0
  eventually is_replaced "$container"
  eventually kubectl exec roost-0 -- roost-ready
  assert_devices_send
}

# With this feature gate, Kubernetes does not replace a pod that is unready.
roll_back_a_failed_upgrade() {
  local revision before
  stop_daemon kube-controller-manager
  start_controllers --feature-gates MaxUnavailableStatefulSet=true
  revision=$(deployed_revision)
  fail_an_upgrade roost-2
  before=$(containers | cut -d ' ' -f 1,2)
  REVISION=$revision POD=roost-2 follow 'helm rollback'
  assert_members '1:0 2:1 3:2'
  prints "^$before " containers
  stop_daemon kube-controller-manager
  start_controllers
}

upgrade_the_first_chart() {
  git -C "$scripts/.." archive "$first_chart" node/package/helm | tar -x -C "$work"
  install_again "$work/node/package/helm"
  fail_an_upgrade roost-3
  upgrade --set settings=
  kubectl rollout status statefulset/roost --timeout 5m
  assert_members '1:0 3:2 4:1 5:3'
}
