# For clusters with the Prometheus operator and Grafana (docs/guides/control-plane.md).
apiVersion: kustomize.config.k8s.io/v1beta1
kind: Kustomization
namespace: metrix

resources:
  - podmonitor.yaml
  - alerts.yaml

configMapGenerator:
  - name: metrix-dashboard
    files: [metrix.json]
    options:
      disableNameSuffixHash: true
      labels: {grafana_dashboard: "1"} # by which Grafana's sidecar finds it
