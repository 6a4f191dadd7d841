# The control plane of all runs: NATS and coordinators. `metrix job` makes the workers of each run.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: metrix

resources:
  - namespace.yaml
  - networkpolicy.yaml
  - nats.yaml
  - coordinator.yaml

configMapGenerator:
  # The name contains a hash of the content. A changed configuration therefore restarts the servers.
  - name: nats-config
    files: [nats.conf, roles.conf]

# Build and push your own (docs/guides/kubernetes.md), then pin what you pushed by its digest:
#   kustomize edit set image metrix-coordinator=REGISTRY/metrix-coordinator@sha256:...
images:
  - {name: nats, newTag: 2.15.4-alpine}
  - {name: metrix-coordinator, newTag: dev}
