# deployment: streams continuously. cronjob: delivers pending events on a schedule and exits; the server retains the
# WAL between runs.
mode: deployment
cronjob:
  schedule: "*/5 * * * *"
  max: 10m              # time limit of a run

# One replica streams the slot, the others stand by and take over. With config.slot.shards all of
# them deliver, up to one per shard.
replicas: 2

image:
  repository: cdc-relay
  tag: ""               # a tag, TAG@sha256:… or sha256:…; defaults to the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# The config file. ${NAME} expands to an environment variable from the Secrets below. Don't put secrets here.
config:
  database:
    url: ${DATABASE_URL}
  destinations:
    - name: billing
      url: https://billing.example.com/hooks
      secrets: [ "${BILLING_SECRET}" ]
  admin:
    listen: ":9090"
    token: ${ADMIN_TOKEN}

# Secrets of the namespace whose keys become environment variables.
envFromSecrets: [ cdc-relay ]
# More variables, as a list of Kubernetes' EnvVar.
env: []

# Files from Secrets, as for secrets_file, token_file or client certificates: each is
# mounted at /etc/cdc-relay-secrets/<name>.
secretFiles: []

service:
  type: ClusterIP       # of the inbox and the portal
  inboxPort: 8081       # used if config has inbox.listen
  adminType: ClusterIP  # of the second Service, whose name ends with -admin
  adminPort: 9090

ingress:                # of the inbox; admin has none on purpose
  enabled: false
  className: ""
  host: hooks.example.com
  tlsSecret: ""
  annotations: {}

resources:
  requests: { cpu: 100m, memory: 64Mi }
  limits: { memory: 512Mi }

# Longer than the config's shutdown_timeout (30s) and shutdown_delay (10s in this chart) together.
terminationGracePeriodSeconds: 45

podDisruptionBudget: { enabled: true, maxUnavailable: 1 }

networkPolicy:
  enabled: false
  # Allowed clients of the admin listener, as a list of NetworkPolicyPeer.
  adminFrom: []
  # Allowed clients of the inbox; empty allows all.
  inboxFrom: []
  # Allowed egress besides DNS, as a list of NetworkPolicyEgressRule. Empty allows all, since receivers are usually
  # on the internet.
  egress: []

serviceMonitor:
  enabled: false
  interval: 30s
  labels: {}
  # Your own Secret with a token of the role metrics. By default the chart generates such a token. It can't if it is
  # rendered without a cluster, as in Argo CD: then set key, and name unless the Secret is cdc-relay.
  tokenSecret: { name: "", key: "" }

serviceAccount: { create: true, name: "", annotations: {} }
podAnnotations: {}
podLabels: {}
nodeSelector: {}
tolerations: []
# Empty spreads the replicas over nodes.
affinity: {}
