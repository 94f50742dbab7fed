{{- define "millrace.monitoringMetadata" -}}
{{ include "millrace.metadata" . }}
{{- with .Values.monitoring.labels }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}

{{- $name := include "millrace.name" . }}
{{- if (.Values.monitoring).podMonitor }}
---
# Not a ServiceMonitor: two services have the HTTP port, and each pod must be scraped once.
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ $name }}
  {{- include "millrace.monitoringMetadata" . | nindent 2 }}
spec:
  selector:
    matchLabels:
      {{- include "millrace.selector" . | nindent 6 }}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      {{- with .Values.security.secret }}
      scheme: https
      tlsConfig:
        serverName: {{ include "millrace.serviceHost" $ }}
        ca: {secret: {name: {{ quote . }}, key: ca.pem}}
      {{- end }}
      # The alerts and the dashboard need job and cluster. A pod keeps its name in a restart, but not its address.
      relabelings:
        - {targetLabel: job, replacement: millrace}
        - {targetLabel: cluster, replacement: {{ .Release.Namespace }}/{{ $name }}}
        - {targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name]}
{{- end }}
{{- if (.Values.monitoring).alerts }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ $name }}
  {{- include "millrace.monitoringMetadata" . | nindent 2 }}
spec:
  {{- .Files.Get "monitoring/alerts.yml" | nindent 2 }}
{{- end }}
{{- if (.Values.monitoring).dashboard }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-dashboard
  {{- include "millrace.monitoringMetadata" . | nindent 2 }}
    grafana_dashboard: "1"
data:
  millrace.json: {{ .Files.Get "monitoring/dashboard.json" | toJson }}
{{- end }}
