apiVersion: v2
name: millrace
description: A cluster of Millrace, a log broker that speaks Kafka's protocol
type: application
# Helm cannot read tools/release/VERSION, so a test checks that both versions equal it.
version: 1.2.0
appVersion: 1.2.0
# The label with a pod's index, which is its node ID, exists from this version on.
kubeVersion: ">=1.28.0-0"
