{{- $external := .Values.external }}
{{- if ($external).type }}
{{- $balanced := eq $external.type "LoadBalancer" }}
{{- if not (or .Values.security.secret $external.allowAnonymous) }}
  {{- fail "external.type would give full access to everyone who reaches the ports; set security.secret, or external.allowAnonymous=true" }}
{{- end }}
{{- if and $balanced (not $external.domain) }}
  {{- fail "LoadBalancer needs external.domain, because a node must know its address before it starts" }}
{{- end }}
{{- if and $external.loadBalancerSourceRanges (not $balanced) }}
  {{- fail "external.loadBalancerSourceRanges does not restrict a NodePort" }}
{{- end }}
{{- $port := required "external.port is missing; use --reset-then-reuse-values instead of --reuse-values" $external.port }}
{{- /* The index -1 is the service for first connections. */}}
{{- range untilStep -1 (int .Values.replicas) 1 }}
{{- $ofNode := ge . 0 }}
{{- $name := print (include "millrace.name" $) (ternary (printf "-%d" .) "" $ofNode) }}
{{- $annotations := deepCopy ($external.annotations | default dict) }}
{{- with $external.domain }}
  {{- $_ := set $annotations "external-dns.alpha.kubernetes.io/hostname" (print $name "." .) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-ext
  {{- include "millrace.metadata" $ | nindent 2 }}
  annotations: {{ toJson $annotations }}
spec:
  type: {{ $external.type }}
  # A node can lead partitions before its pod is ready.
  publishNotReadyAddresses: {{ $ofNode }}
  {{- if or $balanced (and $ofNode (not $external.domain)) }}
  # Connections arrive at the pod's own machine, so they can keep the client's address, which ACLs and limits use.
  externalTrafficPolicy: Local
  {{- end }}
  {{- with $external.loadBalancerSourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  selector:
    {{- include "millrace.selector" $ | nindent 4 }}
    {{- if $ofNode }}
    statefulset.kubernetes.io/pod-name: {{ $name }}
    {{- end }}
  ports:
    - name: external
      targetPort: external
      port: {{ add $port 1 . }}
      {{- if not $balanced }}
      nodePort: {{ add $port 1 . }}
      {{- end }}
{{- end }}
{{- end }}
