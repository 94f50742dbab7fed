# See docs/kubernetes.md.

image:
  repository: millrace
  # The default is the chart's appVersion. Pods restart only if the tag changes, so give each build its own.
  tag: ""
  pullPolicy: IfNotPresent
  pullSecrets: []

# The number of nodes: 1, or at least `voters`.
replicas: 3
# How many of the first nodes found the cluster and vote: 3 or 5. Later, use `millrace cluster voter`.
voters: 3
# To lower `replicas`, drain the last nodes, and then give the new number here too.
drainedDownTo: 0

# Broker configs, such as `log.retention.hours: 24`. A change restarts the nodes one by one.
# They go into a ConfigMap, so write a password as ${file:PATH:KEY}, with a file of a Secret.
config: {}

security:
  # A Secret with node.pem, ca.pem and server.properties from `millrace security init`. It turns on TLS, logins and ACLs.
  # Without it, every pod that reaches a node has full access.
  secret: ""

# Access from outside Kubernetes.
external:
  # NodePort or LoadBalancer. Each node gets a service of this type, and one more service takes the first connections.
  type: ""
  # The port for first connections. Node N has this port + 1 + N. Kubernetes assigns the node ports up to 30085 last.
  port: 30010
  # Clients reach a node at POD.DOMAIN. Without a domain, they use the IP address of its machine, which needs NodePort.
  domain: ""
  # Without security.secret, this must confirm that everyone who reaches these ports has full access.
  allowAnonymous: false
  # For the services, such as a cloud's annotation for an internal load balancer.
  annotations: {}
  loadBalancerSourceRanges: []

# Sets broker.rack to the zone of the pod's machine. Before Kubernetes 1.35, this adds a ClusterRole that reads Node objects.
rackFromZone: true

monitoring:
  # A PodMonitor for the Prometheus Operator. Without it, the pods have prometheus.io annotations.
  podMonitor: false
  # A PrometheusRule with the alerts, and a ConfigMap for Grafana's sidecar. Each covers all releases, so turn it on in only one.
  alerts: false
  dashboard: false
  # The labels by which your Prometheus selects these objects.
  labels: {}

# Kubernetes does not let an upgrade change these.
storage:
  size: 100Gi
  # The default is the cluster's default class.
  className: ""

# Millrace sizes its buffers to the memory limit. A CPU limit would pause the node, and can cause elections.
resources:
  requests: {cpu: "1", memory: 4Gi}
  limits: {memory: 4Gi}

# required: no two nodes share a machine. preferred: they may, as on a laptop.
antiAffinity: required

# A new pod is ready no sooner than this, so that no DNS cache has its old address when the next pod stops.
dnsCacheSeconds: 30
# A node hands over its leaderships and flushes its logs, which usually takes a second.
terminationGracePeriodSeconds: 180
clusterDomain: cluster.local

podSecurityContext:
  runAsNonRoot: true
  runAsUser: 1000
  runAsGroup: 1000
  fsGroup: 1000
  fsGroupChangePolicy: OnRootMismatch
  # In current runtimes, this profile forbids io_uring, so the node writes with pwritev2.
  seccompProfile: {type: RuntimeDefault}

# These have the form that they have in a Pod.
env: []
volumes: []
volumeMounts: []
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
priorityClassName: ""
