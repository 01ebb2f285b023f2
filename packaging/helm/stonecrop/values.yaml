# Values have the names of MinIO's chart. Those of its values that are not here are named after the installation.

nameOverride: ""
fullnameOverride: ""
clusterDomain: cluster.local

image:
  repository: stonecrop
  tag: ""  # the chart's appVersion
  pullPolicy: IfNotPresent
imagePullSecrets: []

# distributed, or standalone for one pod.
mode: distributed
# May be raised at any time. Before lowering it, run `stonecrop admin node remove`.
replicas: 4
# Volumes of each pod, and the redundancy as k+m (by the number of volumes if empty). Both are fixed at the installation.
drivesPerNode: 1
erasure: ""

# Generated if empty, and kept across upgrades. Set them, or existingSecret, where the chart is rendered without a cluster
# (helm template, Argo CD): a store does not start with another secret.
rootUser: ""
rootPassword: ""
# A secret with the keys rootUser and rootPassword.
existingSecret: ""

mountPath: /export
persistence:
  enabled: true
  # Of each volume. Raise it to expand them, if the storage class allows that.
  size: 500Gi
  # The size at the installation: needed to raise it where the chart is rendered without a cluster.
  initialSize: ""
  storageClass: ""  # "-" for none
  accessMode: ReadWriteOnce
  annotations: {}
  # For mode standalone with one drive.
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
# The console, metrics and the admin API.
consoleService:
  type: ClusterIP
  port: 9001
  nodePort: 32001
  annotations: {}
ingress:
  enabled: false
  ingressClassName: ""
  annotations: {}
  path: /
  hosts: []
  tls: []

# Each is made once. Later changes of an entry do not count.
# - {name: photos, policy: download, versioning: true, objectlocking: false}
buckets: []
# - {accessKey: ann, secretKey: a-secret-of-her-own, policy: readwrite}
users: []
# - {name: photographers, statements: [{actions: ["s3:*"], resources: ["arn:aws:s3:::photos/*"]}]}
policies: []

# Settings of the server, such as STONECROP_REGION.
environment: {}
extraArgs: []
extraVolumes: []
extraVolumeMounts: []
extraContainers: []

# How long a pod that is told to stop waits until the others can do without it.
safeToStopSeconds: 120
podDisruptionBudget:
  enabled: true
  maxUnavailable: 1

resources:
  requests:
    memory: 1Gi
securityContext:
  enabled: true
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
