# `make chart` writes these comments to the README.

# Number of processes. One works, and the others are on standby
replicas: 2

image:
  # Repository of your image, from `make image`. The default is a local name, which is never pulled
  repository: solar-controller
  # Tag of the image; by default the version of the chart
  tag: ""
  # Digest of the image, such as sha256:…. It takes precedence over the tag
  digest: ""
  # When the image is pulled: IfNotPresent, Always or Never. By default Never for the local name, and otherwise IfNotPresent
  pullPolicy: ""

# Secrets for pulling the image, such as [{name: pull-secret}]
imagePullSecrets: []

controller:
  args:
    # Fail the render if no RegistryBinding covers the host of a resource, instead of pulling anonymously
    registryBindingStrict: false
    # Keys of labels that are copied from a Target or Profile to the objects that are created for it, such as [team]
    inheritLabels: []
  # More flags, such as [--stale-grace=2h]. They override those of the chart. `solar-controller docs flags` lists all of them
  extraArgs: []
  # More environment variables, as in a container
  extraEnv: []
  # More volumes, as in a pod
  extraVolumes: []
  # Where they are mounted, as in a container
  extraVolumeMounts: []

discovery:
  # Create ComponentVersions for the components and charts in registries. Adds a Service for webhooks
  enabled: false

packages:
  # Also run the controller for PackageRevisions of kpt packages, and install their CRDs unless the cluster has Porch
  enabled: false

ui:
  # Run the page of the fleet as a Deployment of its own, with a Service on port 80
  enabled: false
  # Number of pods of the page
  replicas: 1
  # Address that readers open, without a path, such as https://solar.example.com. Required with the proxy
  url: ""
  # Resources of the container of the page
  resources:
    requests:
      cpu: 50m
      memory: 64Mi
    limits:
      memory: 256Mi
  proxy:
    # Log readers in with oauth2-proxy. Otherwise the Service leads to the page, and your own proxy must send their tokens
    enabled: true
    # Image of oauth2-proxy
    image: quay.io/oauth2-proxy/oauth2-proxy:v7.15.6
    # OIDC issuer whose ID tokens the API server accepts. Required with the proxy
    issuerURL: ""
    # Client at the issuer. The API server must accept it as an audience. Required with the proxy
    clientID: ""
    # Secret with the keys client-secret and cookie-secret. Required with the proxy
    secretName: ""
    # ConfigMap with the key ca.crt, if the certificate of the issuer is from a private CA
    caConfigMapName: ""
    # More flags of oauth2-proxy, such as [--cookie-expire=8h]. They override those of the chart, or add to them if they are lists
    extraArgs: []
    # Resources of the container of the proxy
    resources:
      requests:
        cpu: 10m
        memory: 32Mi
      limits:
        memory: 128Mi

crds:
  # Install the CRDs with the policy and the role for RolloutChecks, and upgrade them with the chart. The CRDs always stay when the chart is uninstalled
  install: true

serviceAccount:
  # Create the service account. Otherwise it must exist
  create: true
  # Name of the service account; by default that of the other objects
  name: ""
  # Annotations of the service account
  annotations: {}

# Labels for the pods
podLabels: {}
# Annotations for the pods
podAnnotations: {}

# Security context of the pods, in addition to runAsNonRoot and the seccomp profile RuntimeDefault. On OpenShift the ID 65532 is left out
podSecurityContext:
  runAsUser: 65532
  runAsGroup: 65532
# Security context of the container, in addition to a read-only file system, no capabilities and no privilege escalation
securityContext: {}

# Resources of the container. 512Mi are enough for 10,000 Targets with three Releases each
resources:
  requests:
    cpu: 100m
    memory: 128Mi
  limits:
    memory: 512Mi

# Labels of the nodes that the pods may run on
nodeSelector: {}
# Taints that the pods tolerate
tolerations: []
# Affinity of the pods. By default they only prefer different nodes
affinity: {}
# Priority class of the pods
priorityClassName: ""

podDisruptionBudget:
  # Drain at most one node with a process at a time
  enabled: true

metrics:
  # Address of a copy of the folder docs/, for the links in alerts and the dashboard. The default is the debug port, behind kubectl port-forward
  runbookBaseURL: http://127.0.0.1:8082/debug/docs
  # Name each Release in the metrics, for alerts that reach its team
  perRelease: false
  # Raise an alert for a chat when a revision becomes stable, fails or waits for an approval. Add its route to Alertmanager first
  announcements: false
  # Address of the page, for the links in the alerts that name a Release
  pageURL: http://127.0.0.1:8084
  secure:
    # Serve the metrics over TLS, and only to clients whose user may get the URL /metrics
    enabled: false
    # Secret of the type kubernetes.io/tls with the certificate, for example from cert-manager
    secretName: ""
  serviceMonitor:
    # Create a ServiceMonitor for the Prometheus operator
    enabled: false
    # Labels that the Prometheus selects
    labels: {}
    # Interval between two scrapes
    interval: 30s
    # TLS settings of Prometheus, as in a ServiceMonitor, such as {serverName: NAME}. Required with metrics.secure.enabled
    tlsConfig: {}
  prometheusRule:
    # Create a PrometheusRule with the alerts
    enabled: false
    # Labels that the Prometheus selects
    labels: {}
  dashboard:
    # Create a ConfigMap with the Grafana dashboard
    enabled: false
    # Labels that the sidecar of Grafana selects
    labels:
      grafana_dashboard: "1"

networkPolicy:
  # Only allow connections to the ports for health, metrics and webhooks, and to the one behind the Service of the page. Outgoing connections stay allowed
  enabled: false
  # Who may read the metrics, as in `from` of a NetworkPolicy; by default everybody
  metricsFrom: []

# Name of all objects; by default that of the release
fullnameOverride: ""
