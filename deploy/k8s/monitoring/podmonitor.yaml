apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: metrix
  labels: {app.kubernetes.io/part-of: metrix}
spec:
  selector:
    matchLabels:
      app.kubernetes.io/name: metrix
      app.kubernetes.io/instance: metrix
    matchExpressions:
      - {key: app.kubernetes.io/component, operator: In, values: [coordinator, worker]}
  podMetricsEndpoints:
    - port: http
      path: /metrics
      relabelings:
        # Workers are called after their run, or after their Job if that does not name one.
        - sourceLabels: [__meta_kubernetes_pod_label_batch_kubernetes_io_job_name]
          regex: (.+)
          targetLabel: run
        - sourceLabels: [__meta_kubernetes_pod_label_metrix_dev_run]
          regex: (.+)
          targetLabel: run
