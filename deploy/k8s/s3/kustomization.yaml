# A small object store in the cluster, with the bucket s3://metrix, for those who have none. Use that of your cloud if
# there is one (docs/guides/control-plane.md). It waits for the Secret "s3" with its address and its key, which the Helm chart or "metrix certs" makes.
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: metrix

resources:
  - s3.yaml

images:
  - {name: versity/versitygw, newTag: v1.8.0}
