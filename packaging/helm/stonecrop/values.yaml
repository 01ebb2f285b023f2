# Value names follow MinIO's chart. The installation notes list any values that this chart ignores.

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

image:
  repository: stonecrop
  tag: ""  # the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# Either distributed, or standalone for a single pod.
mode: distributed
# Number of pods with the role all. It can be increased at any time. Before decreasing it, run `stonecrop admin node delete`.
replicas: 4
# Volumes per pod, and the erasure code as k+m (if empty, it follows the number of volumes). Do not change these
# values after installation. `stonecrop admin class set STANDARD --erasure K+M` changes the code of a running store.
drivesPerNode: 1
erasure: ""

# Further pods with another role. See docs/operate/node-roles.md. Each group also accepts initialSize, storageClass,
# resources, priorityClassName, nodeSelector, tolerations, affinity and topologySpreadConstraints. Without such a key,
# the value of the other pods applies.
# Pods that store the metadata and no shards. One lets `replicas: 2` survive the loss of any pod, with at least 2 drives.
metadataNodes:
  replicas: 0
  drivesPerNode: 1
  size: 20Gi
# Pods that store only shards, and serve no clients. The default erasure code does not count their volumes.
storageNodes:
  replicas: 0
  drivesPerNode: 1
  size: 500Gi

# Root credentials. If empty, they are generated and kept across upgrades. Set them, or existingSecret, if the chart is
# rendered without cluster access (helm template, Argo CD): a store does not start with a different secret.
rootUser: ""
rootPassword: ""
# Name of an existing Secret with the keys rootUser and rootPassword.
existingSecret: ""

mountPath: /export
persistence:
  enabled: true
  # Size of each volume. Increase it to expand the volumes, if the storage class supports expansion.
  size: 500Gi
  # Size at installation. Required to increase the size if the chart is rendered without cluster access.
  initialSize: ""
  storageClass: ""  # "-" for none
  accessMode: ReadWriteOnce
  annotations: {}
  # Name of an existing claim. Requires mode standalone with one drive.
  existingClaim: ""
  subPath: ""

tls:
  enabled: false
  certSecret: ""
  publicCrt: public.crt
  privateKey: private.key

service:
  type: ClusterIP
  port: 9000
  nodePort: 32000
  annotations: {}
# Service for the console, the metrics and the admin API.
consoleService:
  type: ClusterIP
  port: 9001
  nodePort: 32001
  annotations: {}
ingress:
  enabled: false
  ingressClassName: ""
  labels: {}
  annotations: {}
  path: /
  hosts: []
  tls: []
# Ingress for the console alone. HTTPS needs the controller's address range in environment.STONECROP_TRUSTED_PROXIES.
# Without that variable, the hosts accept logins over plain HTTP. Several pods need sticky sessions.
consoleIngress:
  enabled: false
  ingressClassName: ""
  labels: {}
  annotations: {}
  hosts: []
  tls: []

# Limits the port between nodes to the store's own pods. Outgoing connections are not restricted.
networkPolicy:
  enabled: false
  # If false, clients need the label NAME-client: "true", where NAME is the name of the S3 Service.
  allowExternal: true

# Single sign-on. See docs/use/single-sign-on.md.
oidc:
  enabled: false
  configUrl: ""
  clientId: ""
  clientSecret: ""
  # Name of an existing Secret, and its keys that replace clientId and clientSecret.
  existingClientSecretName: ""
  existingClientIdKey: ""
  existingClientSecretKey: ""
  claimName: ""  # policy
  scopes: ""  # openid,profile,email

# Policies have MinIO's meaning. Removing or reverting an entry revokes the access that it granted, and deletes no
# data. See docs/operate/provisioning.md.
# - {name: photos, policy: download, versioning: true, objectlocking: false}
buckets: []
# - {accessKey: ann, secretKey: a-secret-of-her-own, policy: readwrite}
# - {accessKey: bob, existingSecret: bobs-secret, existingSecretKey: password, policy: readonly}
users: []
# - {name: photographers, statements: [{actions: ["s3:*"], resources: ["arn:aws:s3:::photos/*"]}]}
policies: []

# Environment variables of the server, such as STONECROP_REGION.
environment: {}
extraArgs: []
extraVolumes: []
extraVolumeMounts: []
extraContainers: []

# Maximum time that a terminating pod waits until it can stop without affecting availability.
safeToStopSeconds: 120
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

# The memory request is also the server's --memory. Add 256Mi for each drive after the first.
resources:
  requests:
    memory: 1Gi
securityContext:
  enabled: true
  runAsNonRoot: true
  runAsUser: 10001
  runAsGroup: 10001
  fsGroup: 10001
  fsGroupChangePolicy: OnRootMismatch
containerSecurityContext:
  readOnlyRootFilesystem: true
  allowPrivilegeEscalation: false
  capabilities: {drop: [ALL]}
  seccompProfile: {type: RuntimeDefault}
podLabels: {}
podAnnotations: {}
priorityClassName: ""
nodeSelector: {}
tolerations: []
# If empty, pods prefer different machines.
affinity: {}
topologySpreadConstraints: []

metrics:
  serviceMonitor:
    enabled: false
    interval: 30s
    additionalLabels: {}
    tlsConfig: {}
