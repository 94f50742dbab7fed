# Gives each node its name. No node is ready before it has found the others, so the names must resolve earlier.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "millrace.name" . }}-nodes
  {{- include "millrace.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "millrace.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 9092, targetPort: client}
    - {name: controller, port: 9093, targetPort: controller}
    - {name: internal, port: 9094, targetPort: internal}
    - {name: http, port: 9644, targetPort: http}
---
# Leads a client's first connection to a ready node.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "millrace.name" . }}
  {{- include "millrace.metadata" . | nindent 2 }}
spec:
  selector:
    {{- include "millrace.selector" . | nindent 4 }}
  ports:
    - {name: client, port: 9092, targetPort: client}
    {{- if .Values.security.secret }}
    - {name: certificate, port: 9095, targetPort: certificate}
    {{- end }}
    - {name: http, port: 9644, targetPort: http}
    {{- with get .Values.config "schema.registry.listener" }}
    - {name: schemas, port: {{ splitList ":" . | last }}}
    {{- end }}
