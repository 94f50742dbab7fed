{{/* The configs that all nodes share. Those with a node's name are variables of the StatefulSet. */}}
{{- define "millrace.properties" -}}
{{- $founders := list }}
{{- range until (int (min .Values.replicas .Values.voters)) }}
  {{- $founders = append $founders (printf "%s-%d.%s:9093" (include "millrace.name" $) . (include "millrace.nodeDomain" $)) }}
{{- end }}
{{- $fixed := dict
  "process.roles" "broker,controller"
  "log.dirs" "/var/lib/millrace/data"
  "listeners" "CLIENT://:9092,CONTROLLER://:9093,INTERNAL://:9094"
  "listener.security.protocol.map" "CLIENT:PLAINTEXT,CONTROLLER:PLAINTEXT,INTERNAL:PLAINTEXT"
  "controller.listener.names" "CONTROLLER"
  "inter.broker.listener.name" "INTERNAL"
  "controller.quorum.bootstrap.servers" (join "," $founders)
}}
{{- $name := include "millrace.name" . }}
{{- $defaults := dict
  "config.providers.file.class" "org.apache.kafka.common.config.provider.FileConfigProvider"
  "http.allowed.hosts" (printf "%s,%s.%s,%s.%s.svc,%s" $name $name .Release.Namespace $name .Release.Namespace (include "millrace.serviceHost" .))
}}
{{- if .Values.security.secret }}
  {{- $fixed = mergeOverwrite $fixed (dict
    "listeners" "CLIENT://:9092,CONTROLLER://:9093,INTERNAL://:9094,CERTIFICATE://:9095"
    "listener.security.protocol.map" "CLIENT:SASL_SSL,CONTROLLER:SSL,INTERNAL:SSL,CERTIFICATE:SSL"
    "ssl.keystore.type" "PEM"
    "ssl.keystore.location" "/etc/millrace-secret/node.pem"
    "ssl.truststore.type" "PEM"
    "ssl.truststore.location" "/etc/millrace-secret/ca.pem"
    "ssl.client.auth" "required"
  ) }}
  {{- $defaults = mergeOverwrite $defaults (dict
    "listener.name.client.ssl.client.auth" "none"
    "sasl.enabled.mechanisms" "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN"
    "authorizer.class.name" "org.apache.kafka.metadata.authorizer.StandardAuthorizer"
    "super.users" "${file:/etc/millrace-secret/server.properties:super.users}"
    "sasl.scram.initial.credentials" "${file:/etc/millrace-secret/server.properties:sasl.scram.initial.credentials}"
  ) }}
{{- end }}
{{- if (.Values.external).type }}
  {{- $protocol := ternary "PLAINTEXT" "SASL_SSL" (empty .Values.security.secret) }}
  {{- $_ := set $fixed "listeners" (print $fixed.listeners ",EXTERNAL://:9096") }}
  {{- $_ := set $fixed "listener.security.protocol.map" (print (get $fixed "listener.security.protocol.map") ",EXTERNAL:" $protocol) }}
  {{- if .Values.security.secret }}
    {{- $_ := set $defaults "listener.name.external.ssl.client.auth" "none" }}
  {{- end }}
{{- end }}
{{- $ofPod := list "node.id" "broker.id" "advertised.listeners" "controller.quorum.voters" "http.listen" "http.ssl.enable" "listener.name.http.ssl.client.auth" }}
{{- range $key, $value := .Values.config }}
  {{- if or (hasKey $fixed $key) (has $key $ofPod) }}
    {{- fail (printf "the chart sets %s itself; remove it from config" $key) }}
  {{- end }}
  {{- /* Helm reads every number as a float, and would print 604800000 as 6.048e+08. */}}
  {{- $_ := set $defaults $key (ternary (toJson $value) (toString $value) (kindIs "float64" $value)) }}
{{- end }}
{{- $providers := append (get $defaults "config.providers" | nospace | splitList ",") "file" }}
{{- $_ := set $defaults "config.providers" ($providers | compact | uniq | join ",") }}
{{- range $key, $value := merge $fixed $defaults }}
{{ $key }}={{ $value | replace "\\" "\\\\" | replace "\n" "\\n" }}
{{- end }}
{{- end }}

{{/* A node's advertised.listeners. Kubernetes fills in $(NAME), and the node fills in ${file:...}. */}}
{{- define "millrace.advertisedListeners" -}}
{{- $host := printf "$(POD_NAME).%s" (include "millrace.nodeDomain" .) -}}
CLIENT://{{ $host }}:9092,CONTROLLER://{{ $host }}:9093,INTERNAL://{{ $host }}:9094
{{- if .Values.security.secret }},CERTIFICATE://{{ $host }}:9095{{ end }}
{{- if (.Values.external).type -}}
,EXTERNAL://{{ with .Values.external.domain }}$(POD_NAME).{{ . }}{{ else }}[$(HOST_IP)]{{ end -}}
:${file:/etc/millrace/external-ports.properties:$(POD_NAME)}
{{- end }}
{{- end }}

{{/* Where a node finds its zone: "pod" for its pod's label, which exists from 1.35 on, "api" for the API server, or nothing. */}}
{{- define "millrace.zoneSource" -}}
{{- if and .Values.rackFromZone (not (hasKey .Values.config "broker.rack")) }}
  {{- ternary "pod" "api" (semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version) }}
{{- end }}
{{- end }}

{{/* Refuses a number of nodes that would stop the cluster or lose replicas. */}}
{{- define "millrace.checkReplicas" -}}
{{- $replicas := int .Values.replicas }}
{{- $running := int (dig "spec" "replicas" 0 (lookup "apps/v1" "StatefulSet" .Release.Namespace (include "millrace.name" .))) }}
{{- if and (lt $replicas (int .Values.voters)) (or (gt $replicas 1) (gt $running 1)) }}
  {{- fail (printf "replicas must be at least voters, which is %v; only a new cluster may have a single node" .Values.voters) }}
{{- end }}
{{- if and .Values.drainedDownTo (gt $replicas (int .Values.drainedDownTo)) (ge $replicas $running) }}
  {{- fail "set drainedDownTo=0; the old value would later let you remove the added nodes without a drain" }}
{{- end }}
{{- if and (lt $replicas $running) (ne $replicas (int .Values.drainedDownTo)) }}
  {{- $remedy := printf "run `millrace cluster drain ID` for each, and then set drainedDownTo=%d; see docs/kubernetes.md" $replicas }}
  {{- fail (printf "this would remove the nodes %v with their replicas; %s" (untilStep $replicas $running 1) $remedy) }}
{{- end }}
{{- end }}
