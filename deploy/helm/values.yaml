# docs/reference/containers.md explains these values.

image:
  repository: "" # where you have pushed the image of ./dev image; required
  tag: "" # default: the chart's version
  pullPolicy: IfNotPresent
  pullSecrets: [] # names

# Secrets with the files of dctl machine secrets.
secrets:
  platform: "" # default: RELEASE-platform
  dracoKeys: "" # default: RELEASE-draco-keys

# How long the cluster's name server keeps an answer. A new pod is ready only after that time.
dnsCacheSeconds: 30

# For all services. Each service below takes the same keys, which then win.
# replicas, storage and enabled have no effect here: set them for each service.
defaults:
  env: {} # such as DRAFT_SERVICE_LOGGING_LEVEL: debug
  resources:
    requests: {cpu: 100m, memory: 128Mi}
  storageClass: "" # default: the cluster's
  podTemplate: {} # merged into the pods' template, such as {spec: {nodeSelector: {disk: ssd}}}
  affinity: {} # default: the pods of a service prefer different nodes
  volumes: [] # further ones, such as for a secret store
  volumeMounts: []

# To grow a cluster, raise replicas. To shrink it, run dctl cluster remove first, and set shrinkTo too.
# Kubernetes lets neither storage nor storageClass change after the installation.
blueprint:
  replicas: 3
  storage: 4Gi
catalyst:
  enabled: true
  replicas: 3
  storage: 20Gi
draco:
  enabled: true
  replicas: 3
  storage: 10Gi
drasi:
  enabled: true
  replicas: 3
  storage: 10Gi

fuse:
  enabled: true
  replicas: 2
  service: # of the entry port; it also takes loadBalancerSourceRanges, externalTrafficPolicy and the like
    type: ClusterIP
    annotations: {}
    ports:
      - {name: http, port: 80, targetPort: 18080}

console:
  enabled: true
  url: https://localhost:2300 # what people type; its invitations begin with it
