{{/* The labels of all nodes of a release. Selectors cannot change, so they have no version. */}}
{{- define "phalanx.labels" -}}
app.kubernetes.io/name: phalanx
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{/* The labels of one node, from `root` and `number`. */}}
{{- define "phalanx.nodeLabels" -}}
{{ include "phalanx.labels" .root }}
app.kubernetes.io/component: operator-{{ .number }}
{{- end }}

{{/* The variables of one node, from `root` and `number`. Commands in the pod see them too, and so need no flags. */}}
{{- define "phalanx.env" -}}
{{- $settings := deepCopy .root.Values.settings }}
{{- range $flag, $value := (get .root.Values.nodes .number).settings }}
  {{- $_ := set $settings $flag $value }}
{{- end }}

{{- $addresses := deepCopy .root.Values.cluster.peers }}
{{- range $number, $_ := omit .root.Values.nodes .number }}
  {{- $_ := set $addresses $number (printf "%s-%s.%s.svc:3610" $.root.Release.Name $number $.root.Release.Namespace) }}
{{- end }}
{{- $peers := list }}
{{- range $number, $address := $addresses }}
  {{- $peers = append $peers (printf "%s=%s" $number $address) }}
{{- end }}

{{- $fixed := dict
  "data-dir" "/var/lib/phalanx/.charon"
  "private-key-file" "/secrets/charon-enr-private-key"
  "monitoring-address" "0.0.0.0:3620"
  "p2p-tcp-address" "0.0.0.0:3610"
  "p2p-peers" $peers }}
{{- range $flag, $value := $settings }}
  {{- if has $flag (list "after-charon" "trust-ledger" "no-verify") }}
    {{- fail (printf "The setting %s is meant for a single start, but a pod would use it at every start. Remove it." $flag) }}
  {{- else if and (eq $flag "doppelganger-epochs") (eq (toString $value) "0") }}
    {{- fail "With doppelganger-epochs 0, a restored node would not check that its key shares have not expired. Remove it." }}
  {{- else if or (hasKey $fixed $flag) (has $flag (list "lock-file" "slashing-ledger-file")) }}
    {{- fail (printf "The chart manages the setting %s. Remove it. Peer addresses belong in cluster.peers." $flag) }}
  {{- end }}
{{- end }}

{{- range $flag, $value := merge $settings $fixed }}
- name: PHALANX_{{ $flag | upper | replace "-" "_" }}
  {{- /* Numbers of a values file are floats, which would get an exponent. */}}
  value: {{ kindIs "float64" $value | ternary (int64 $value) $value | join "," | quote }}
{{- end }}
{{- end }}

{{/* Refuses values that are missing or contradict each other. */}}
{{- define "phalanx.check" -}}
{{- $cluster := .Values.cluster }}
{{- /* Not in the schema, which the chart's own values have to pass for `helm lint`. */}}
{{- if not (and .Values.image.repository $cluster.size .Values.nodes) }}
  {{- fail "Set image.repository, cluster.size and nodes. docs/operate/kubernetes.md has an example." }}
{{- end }}
{{- range concat (keys .Values.nodes) (keys $cluster.peers) }}
  {{- if ge (atoi .) (int $cluster.size) }}
    {{- fail (printf "A cluster of %v has no operator %s. They are numbered from 0." $cluster.size .) }}
  {{- else if and (hasKey $.Values.nodes .) (hasKey $cluster.peers .) }}
    {{- fail (printf "Operator %s is listed in both nodes and cluster.peers. A node must run in one place only." .) }}
  {{- end }}
{{- end }}
{{- range .Values.maintenance }}
  {{- if not (hasKey $.Values.nodes (toString .)) }}
    {{- fail (printf "maintenance lists operator %v, which is not in nodes." .) }}
  {{- end }}
{{- end }}
{{- if gt (int $cluster.threshold) (int $cluster.size) }}
  {{- fail "cluster.threshold is above cluster.size. Take both from `phalanx cluster show`." }}
{{- end }}
{{- if gt (int $cluster.downElsewhere) (sub $cluster.size (len .Values.nodes)) }}
  {{- fail "cluster.downElsewhere is above the number of nodes outside this release." }}
{{- end }}
{{- $taken := list }}
{{- range $number, $node := .Values.nodes }}
  {{- $claim := $node.existingClaim | default (printf "%s-%s" $.Release.Name $number) }}
  {{- /* Only the first Secret is compared: the nodes may share others, such as one with certificates. */}}
  {{- range list (printf "Secret %s" (first $node.secrets)) (printf "claim %s" $claim) }}
    {{- if has . $taken }}
      {{- fail (printf "Two nodes have the %s. Each needs its own key and its own slashing protection database." .) }}
    {{- end }}
    {{- $taken = append $taken . }}
  {{- end }}
{{- end }}
{{- end }}
