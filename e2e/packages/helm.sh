#!/usr/bin/env bash
# Checks the Helm chart with helm, kubernetes-validate and jq from the PATH. packages.sh gets them, and runs this.
set -euo pipefail
cd "$(dirname "$(realpath "$0")")/../.."
chart=packaging/helm/phalanx
work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT

fail() { echo "FAILED: $*" >&2 && exit 1; }

# render SIZE OWN [FLAG…]: the first OWN nodes of a cluster of SIZE.
render() {
  jq -n --argjson size "$1" --argjson own "$2" \
    '{image: {repository: "phalanx"}, cluster: {$size}, nodes: [range($own) | {"\(.)": {secrets: ["keys-\(.)"]}}] | add}' |
    helm template phalanx $chart --values - "${@:3}"
}

# budget PODS SIZE OWN [FLAG…]
budget() { render "${@:2}" | grep -x "  minAvailable: $1" >/dev/null || fail "the budget for ${*:2} does not keep $1 pods"; }

# refused WORDS FLAG…
refused() {
  if render 4 3 "${@:2}" >/dev/null 2>"$work/why"; then fail "the chart takes ${*:2}"; fi
  grep -qF -e "$1" "$work/why" || fail "${*:2} is refused without '$1': $(cat "$work/why")"
}

version=$(grep -m1 '^version = ' Cargo.toml | cut -d'"' -f2)
[ "$(grep -cxE "(version|appVersion): $version" $chart/Chart.yaml)" = 2 ] || fail "Chart.yaml does not have the version $version"

cat >"$work/all.yaml" <<'VALUES'
image: {repository: phalanx, pullSecrets: [registry]}
cluster: {size: 4, peers: {"2": "192.0.2.2:3610", "3": "node3.example.org:3610"}}
maintenance: [1]
settings: {builder-api: true, builder-min-bid: 50000000}
storage: {className: local}
priorityClassName: validators
nodes:
  "0":
    secrets: [keys-0, certificates]
    settings: {builder-api: false, beacon-node-endpoints: ["http://a:5052", "http://b:5052"]}
    settingsSecret: alerts
    service: {type: LoadBalancer, annotations: {example.org/address: 192.0.2.1}}
    nodeSelector: {topology.kubernetes.io/zone: a}
    tolerations: [{key: validators, operator: Exists}]
  "1": {secrets: [keys-1, certificates], existingClaim: kept}
VALUES
helm lint --quiet --strict $chart 2>"$work/why" || fail "$(cat "$work/why")"
helm lint --quiet --strict $chart --values "$work/all.yaml"
helm template phalanx $chart --namespace staking --values "$work/all.yaml" >"$work/all-rendered.yaml"
render 4 4 >"$work/plain-rendered.yaml"
# The oldest version that the chart allows, and the newest that the tool knows.
for kubernetes in 1.29 1.37; do
  kubernetes-validate --strict --quiet --kubernetes-version $kubernetes "$work"/*-rendered.yaml
done
for value in 50000000 http://a:5052,http://b:5052 1=phalanx-1.staking.svc:3610,2=192.0.2.2:3610,3=node3.example.org:3610; do
  grep -qF "value: \"$value\"" "$work/all-rendered.yaml" || fail "no variable has the value $value"
done
builders=$(grep -A1 PHALANX_BUILDER_API "$work/all-rendered.yaml" | grep -oE 'true|false' | xargs)
[ "$builders" = "false true" ] || fail "a node's own setting does not count for it alone: $builders"
[ "$(grep -c 'args: \[run' "$work/all-rendered.yaml")" = 1 ] || fail "a pod in maintenance runs a node, or another one runs none"

budget 3 4 4
budget 4 6 6
budget 5 7 7
budget 7 10 10
budget 1 4 2
budget 0 4 1
budget 0 7 1
budget 2 7 4
budget 3 7 4 --set cluster.downElsewhere=1
budget 1 4 1 --set cluster.downElsewhere=3
budget 6 7 7 --set cluster.threshold=6

refused "Set image.repository" --set image.repository=
refused replicas --set replicas=2
refused accessMode --set storage.accessMode=ReadWriteMany
refused "meant for a single start" --set settings.after-charon=true
refused "meant for a single start" --set nodes.0.settings.trust-ledger=true
refused "have not expired" --set settings.doppelganger-epochs=0
refused "The chart manages" --set settings.slashing-ledger-file=/tmp/ledger
refused "Two nodes have the Secret" --set 'nodes.1.secrets={keys-0}'
refused "Two nodes have the claim" --set nodes.1.existingClaim=phalanx-0
refused "in one place only" --set cluster.peers.2=192.0.2.2:3610
refused "has no operator 4" --set cluster.peers.4=192.0.2.4:3610
refused "not in nodes" --set 'maintenance={3}'
refused "above cluster.size" --set cluster.threshold=5
refused "outside this release" --set cluster.downElsewhere=2
echo "the Helm chart follows the schemas of Kubernetes, and keeps a quorum"
