# The number of coordinators and of NATS servers: with 3, training continues when one of them is lost; 1 is for few cores.
replicas: 3

# A small object store in the cluster, with the bucket s3://metrix and a key of its own in the Secret "s3".
objectStore: false

# Certificates and the key of that store. Tools that only render the chart, such as Argo CD, would get new ones every time: there, set
# this to false, and apply those of "metrix certs DIR --kubernetes" once.
createSecrets: true

coordinator:
  image: metrix-coordinator:dev
  # What is set here takes the place of the defaults, such as limits: {cpu: "2"}. Without a quota on them, there are no limits of CPU.
  resources: {}
  electionTimeout: "" # such as 10s, if "metrix status" reports slow disks; by default 2.5s
# The images that "metrix job" gives to workers. By default, they have the registry and the tag of the coordinator's.
worker:
  image: ""
  gpuImage: ""
nats:
  image: ""
  resources: {}
s3:
  image: ""
  resources: {}

pullSecrets: [] # names of Secrets with which the nodes pull the images
storageClass: "" # of the volumes; by default that of the cluster
priorityClass: "" # of the pods; give one above that of the workers
anyUser: false # leave user ids to the cluster, as OpenShift wants it
nodeSelector: {}
tolerations: []

# The policies allow the pods of metrix only the connections that they need. Other pods of the namespace are not affected.
networkPolicies: true
storePort: 443 # at which workers reach the object storage, such as 9000 for a MinIO in the cluster; 443 stays open, for huggingface.co

# A PodMonitor and alerts for the Prometheus operator, and a dashboard for Grafana.
monitoring: false

# false installs no coordinators and no NATS servers, for a namespace that only serves.
controlPlane: true

# metrix serve, behind the Service "serve" on port 8080. It is installed once a model is named (docs/guides/serve.md).
serve:
  model: "" # in a bucket, such as s3://BUCKET/runs/shop, or on the claim, such as /data/runs/shop
  index: "" # the same; without one, only embeddings are served
  claim: "" # a PersistentVolumeClaim to mount read-only at /data
  replicas: 2
  image: "" # by default the workers', and their image for GPUs if resources has a limit on nvidia.com/gpu
  args: [] # more flags, such as --path-prefix=/search
  tokenSecret: "" # a Secret with the key "token"; by default, the chart makes "serve-token"
  tlsSecret: "" # a Secret of the type kubernetes.io/tls, for HTTPS
  serviceAccount: "" # with a role for the bucket; otherwise its key is in the Secret "storage", as for workers
  # The requested cores are the number of threads. A reload holds two models and two indexes in memory.
  resources:
    requests: {cpu: "1", memory: 2Gi}
