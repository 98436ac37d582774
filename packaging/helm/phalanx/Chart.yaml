apiVersion: v2
name: phalanx
description: Nodes of one Phalanx cluster, a distributed validator for Ethereum
type: application
version: 0.10.0
appVersion: 0.10.0
# ReadWriteOncePod is stable from this version on.
kubeVersion: ">=1.29.0-0"
