{{- $installed := dig "data" "millrace.properties" "" (lookup "v1" "ConfigMap" .Release.Namespace (include "millrace.name" .)) }}
{{- if and (contains "CLIENT:SASL_SSL" $installed) (not .Values.security.secret) }}
  {{- fail "this would turn off TLS, logins and ACLs; keep security.secret, for example with --reset-then-reuse-values" }}
{{- end }}
{{- /* `helm rollback` runs no checks, so a secured release must have no revision without security. */}}
{{- if and (contains "CLIENT:PLAINTEXT" $installed) .Values.security.secret }}
  {{- fail "an upgrade cannot turn on security; run `helm uninstall`, which keeps the volumes, and install again; see docs/kubernetes.md" }}
{{- end -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ include "millrace.name" . }}
  {{- include "millrace.metadata" . | nindent 2 }}
data:
  millrace.properties: |
    {{- include "millrace.properties" . | trim | nindent 4 }}
  {{- if .Values.security.secret }}
  # Commands in the pods of version 1.0 need this during an upgrade.
  node-profile.properties: |
    security.protocol=SSL
    ssl.keystore.type=PEM
    ssl.keystore.location=/etc/millrace-secret/node.pem
    ssl.truststore.type=PEM
    ssl.truststore.location=/etc/millrace-secret/ca.pem
  {{- end }}
  {{- if (.Values.external).type }}
  # A pod's template cannot add numbers, and a list in it would restart all pods when one is added.
  external-ports.properties: |
    {{- range until (int .Values.replicas) }}
    {{ include "millrace.name" $ }}-{{ . }}={{ add $.Values.external.port 1 . }}
    {{- end }}
  {{- end }}
