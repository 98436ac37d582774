#!/usr/bin/env bash
# A cluster's life with the Helm chart, on a real API server with real pods and with the manual's lines. See e2e/README.md.
# shellcheck disable=SC2034
debian="docker.io iptables containernetworking-plugins conntrack dnsmasq-base openssl" in_root=ca-certificates
conda="docker-compose etcd kubernetes-server=1.34.3 kubernetes-node=1.34.3 kubernetes-client=1.34.3 kubernetes-helm=4.2.0"
# shellcheck source=../lib/life/own_system.sh
. "$(dirname "$(realpath "$0")")/../lib/life/own_system.sh"
# shellcheck source=../lib/life/engine.sh
. "$e2e/lib/life/engine.sh"
# shellcheck source=../lib/life/one_machine_kubernetes.sh
. "$e2e/lib/life/one_machine_kubernetes.sh"
all_steps="evictions backup fee-recipient keystores new-shares exit"
# shellcheck source=../lib/life/steps.sh
. "$e2e/lib/life/steps.sh"

# A line of the page for the node of this operator. The page has two nodes, and this release all four.
line_for() { # OPERATOR WORDS
  manual kubernetes.md "$2" | sed "s/phalanx-0-/phalanx-$1-/g; s/node0/node$1/g; s/{0,1}/{0,1,2,3}/; s| packaging/| $project/packaging/|"
}
type_for() { type_line "$1" "$(line_for "$@")"; } # OPERATOR WORDS
command_line() { echo "$(line_for "$1" "phalanx status" | sed 's/ status$//') $(printf '%q ' "${@:2}")"; }
node_shows() { { look "$1" "$2" --json 2>/dev/null || true; } | holds "$3"; }
pod_of() { kube get pod "phalanx-$1-0" --output "jsonpath={.metadata.uid}" 2>/dev/null; }
has_other_pod() { [ "$(pod_of "$1")" != "$2" ] && kube wait --for condition=Ready --timeout 1s "pod/phalanx-$1-0" >/dev/null 2>&1; }

write_values() { # SETTINGS
  jq -n --arg beacon "$(beacon_nodes_of 0)" --argjson settings "$1" '{image: {repository: "phalanx"}, cluster: {size: 4}, topologyKey: "",
    resources: {requests: {cpu: "100m"}}, nodes: [range(4) | {"\(.)": {secrets: ["phalanx-\(.)-keys"],
      settings: ({"beacon-node-endpoints": $beacon} + $settings)}}] | add}' >"$dir/0/values.yaml"
}

step_set-up() {
  "$phalanx" create cluster "${network[@]}" --num-validators "$validators" --fee-recipient-addresses "$owner" --withdrawal-addresses "$owner" \
    --cluster-dir "$dir/made" >"$dir/0/log" 2>&1
  start_kubernetes
  write_values {}
  type_for 0 "helm install"
  serve_names
  for i in "${cluster[@]}"; do
    mv "$dir/made/node$i" "$dir/$i"
    ln -s "$k/volume$i/.charon" "$dir/$i/.charon"
    type_for "$i" "create secret"
    type_for "$i" "kubectl wait"
    type_line "$i" "$(line_for "$i" "tar -C") $(line_for "$i" "mkdir -m 700 .charon")"
    type_for "$i" "config check"
  done
  type_for 0 "helm upgrade"
  type_line 0 "$(line_for 0 "delete pod") phalanx-2-0 phalanx-3-0"
  all_are_able
  pay "$dir/0/.charon/deposit-data.json" >/dev/null
  all_are_active
}

evict() { # OPERATOR
  jq -n --arg name "phalanx-$1-0" '{apiVersion: "policy/v1", kind: "Eviction", metadata: {$name}}' |
    kube create --raw "/api/v1/namespaces/default/pods/phalanx-$1-0/eviction" --filename - 2>&1
}
# The budget lets one pod go, and no second one until that is ready again.
evict_alone() { # OPERATOR
  local before
  before=$(pod_of "$1")
  wait_for 60 "the eviction of pod $1" evict "$1" >/dev/null
  if evict $((($1 + 1) % 4)) >"$dir/eviction" || ! grep -q "disruption budget" "$dir/eviction"; then
    echo "the budget has not refused a second eviction: $(cat "$dir/eviction")" >&2
    exit 1
  fi
  wait_for 120 "a new pod $1" has_other_pod "$1" "$before"
}
step_evictions() { for i in "${cluster[@]}"; do in_its_turn "$i" evict_alone "$i"; done; }

step_backup() {
  at_terminal 0 asked types_passphrase "$(line_for 0 "phalanx backup")"
  finish_terminal 0 asked
  type_for 0 "kubectl cp"
  "$phalanx" restore "$dir/0/node0.age" --password-file "$dir/passphrase" --data-dir "$dir/restored" >>"$dir/0/said" 2>&1
  compgen -G "$dir/restored/validator_keys/keystore-*.json" >/dev/null
}

replace_pod() { # OPERATOR
  local before
  before=$(pod_of "$1")
  type_line "$1" "kubectl delete pod phalanx-$1-0"
  wait_for 120 "a new pod $1" has_other_pod "$1" "$before"
}
step_keystores() {
  for i in "${cluster[@]}"; do type_for "$i" "cp /secrets"; done
  write_values "$(manual kubernetes.md "validator-keys-dir: /" | jq --raw-input 'split(": ") | {(.[0]): .[1]}')"
  type_for 0 "helm upgrade"
  for i in "${cluster[@]}"; do
    in_its_turn "$i" replace_pod "$i"
    type_for "$i" "kubectl replace"
  done
  all_are_able
}

# All operators type on the one host.
for i in "${cluster[@]}"; do
  mkdir "$dir/$i"
  ln -s "$name-kubernetes" "/run/netns/$name-$i"
done
live

# The validators may still be in a sync committee, so this comes after the count.
type_line 0 "helm uninstall --wait phalanx"
[ "$(kube get persistentvolumeclaims --no-headers | wc -l)" = 4 ] || { echo "the volumes are gone with the release" >&2; exit 1; }
