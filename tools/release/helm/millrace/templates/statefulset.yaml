{{- include "millrace.checkReplicas" . }}
{{- $secured := not (empty .Values.security.secret) }}
{{- $zoneSource := include "millrace.zoneSource" . }}
{{- $scheme := ternary "HTTPS" "HTTP" $secured -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ include "millrace.name" . }}
  {{- include "millrace.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  serviceName: {{ include "millrace.name" . }}-nodes
  # The first start needs all voters, and a start after an outage needs most of them. Updates still go one by one.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels:
      {{- include "millrace.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "millrace.selector" . | fromYaml) .Values.podLabels | toYaml | nindent 8 }}
      annotations:
        {{- $annotations := merge (dict "checksum/config" (include "millrace.properties" . | sha256sum)) .Values.podAnnotations }}
        {{- if (.Values.external).type }}
          {{- $_ := set $annotations "checksum/external-port" (toString .Values.external.port) }}
        {{- end }}
        {{- if not (.Values.monitoring).podMonitor }}
          {{- $scrape := dict "prometheus.io/scrape" "true" "prometheus.io/port" "9644" "prometheus.io/scheme" (lower $scheme) }}
          {{- $annotations = merge $annotations $scrape }}
        {{- end }}
        {{- toYaml $annotations | nindent 8 }}
    spec:
      serviceAccountName: {{ include "millrace.name" . }}
      automountServiceAccountToken: {{ eq $zoneSource "api" }}
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
      securityContext: {{ toJson .Values.podSecurityContext }}
      imagePullSecrets: {{ toJson .Values.image.pullSecrets }}
      nodeSelector: {{ toJson .Values.nodeSelector }}
      tolerations: {{ toJson .Values.tolerations }}
      priorityClassName: {{ quote .Values.priorityClassName }}
      {{- $peers := dict "matchLabels" (include "millrace.selector" . | fromYaml) | toJson }}
      affinity:
        podAntiAffinity:
          {{- if eq .Values.antiAffinity "required" }}
          requiredDuringSchedulingIgnoredDuringExecution:
            - {topologyKey: kubernetes.io/hostname, labelSelector: {{ $peers }}}
          {{- end }}
          preferredDuringSchedulingIgnoredDuringExecution:
            - {weight: 100, podAffinityTerm: {topologyKey: kubernetes.io/hostname, labelSelector: {{ $peers }}}}
            - {weight: 100, podAffinityTerm: {topologyKey: topology.kubernetes.io/zone, labelSelector: {{ $peers }}}}
      containers:
        - name: millrace
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion | replace "+" "_" }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args: [serve, --config, /etc/millrace/millrace.properties]
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: HOST_IP
              valueFrom: {fieldRef: {fieldPath: status.hostIP}}
            - name: MILLRACE_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: MILLRACE_ADVERTISED_LISTENERS
              value: {{ include "millrace.advertisedListeners" . | quote }}
            {{- if eq $zoneSource "pod" }}
            - name: MILLRACE_BROKER_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- else if eq $zoneSource "api" }}
            - name: RACK_FROM_KUBERNETES_NODE
              valueFrom: {fieldRef: {fieldPath: spec.nodeName}}
            {{- end }}
            # These are variables, because the `millrace ready` of version 1.0.0 does not read the file.
            - {name: MILLRACE_HTTP_LISTEN, value: ":9644"}
            {{- if $secured }}
            - {name: MILLRACE_HTTP_SSL_ENABLE, value: "true"}
            - {name: MILLRACE_LISTENER_NAME_HTTP_SSL_CLIENT_AUTH, value: none}
            {{- end }}
            {{- range .Values.env }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - {name: client, containerPort: 9092}
            - {name: controller, containerPort: 9093}
            - {name: internal, containerPort: 9094}
            {{- if $secured }}
            - {name: certificate, containerPort: 9095}
            {{- end }}
            {{- if (.Values.external).type }}
            - {name: external, containerPort: 9096}
            {{- end }}
            - {name: http, containerPort: 9644}
          # An update and the disruption budget wait for this probe. It is not the readiness probe, because a replica that falls
          # behind later is no reason to keep clients away. It is a command, so that the pod's events say what the node waits for.
          # It never gives up, because a restart would not shorten a recovery.
          startupProbe:
            exec: {command: [millrace, ready, --in-sync]}
            initialDelaySeconds: {{ .Values.dnsCacheSeconds }}
            periodSeconds: 5
            timeoutSeconds: 10
            failureThreshold: 1000000
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 5
            timeoutSeconds: 5
            failureThreshold: 3
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 10
            failureThreshold: 6
          resources: {{ toJson .Values.resources }}
          terminationMessagePolicy: FallbackToLogsOnError
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/millrace}
            - {name: config, mountPath: /etc/millrace, readOnly: true}
            {{- if $secured }}
            - {name: secret, mountPath: /etc/millrace-secret, readOnly: true}
            {{- end }}
            {{- range .Values.volumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: config
          configMap: {name: {{ include "millrace.name" . }}}
        {{- if $secured }}
        - name: secret
          secret: {secretName: {{ quote .Values.security.secret }}, defaultMode: 288} # 0440
        {{- end }}
        {{- range .Values.volumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        resources: {requests: {storage: {{ .Values.storage.size }}}}
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
