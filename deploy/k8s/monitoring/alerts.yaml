apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: metrix
  labels: {app.kubernetes.io/part-of: metrix}
spec:
  groups:
    - name: metrix
      rules:
        - alert: MetrixWithoutLeader
          # Also if no coordinator answers, and for a day after all their pods are gone. A namespace that has only Jobs with their own
          # coordinators needs no leader. The job is NAMESPACE/NAME of the PodMonitor.
          expr: >-
            count by (namespace) (last_over_time(up{job=~".+/metrix", container="coordinator"}[24h]))
            unless sum by (namespace) (metrix_coordinator_leads) > 0
          for: 2m
          labels: {severity: critical}
          annotations:
            summary: No coordinator in {{ $labels.namespace }} answers as the leader. Without one, workers cannot join or leave.
        - alert: MetrixCoordinatorUnreachable
          # Only the leader has these series, so the ranges bridge an election.
          expr: >-
            min by (namespace) (min_over_time(metrix_coordinator_failure_tolerance[2m]))
            and max by (namespace) (max_over_time(metrix_coordinator_unreachable[2m])) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: A coordinator in {{ $labels.namespace }} is unreachable, so {{ $value }} more may fail. `metrix coordinators` names it.
        - alert: MetrixCertificateExpires
          expr: max by (namespace) (metrix_certificate_expiring) > 0
          for: 10m
          labels: {severity: warning}
          annotations:
            summary: A certificate in {{ $labels.namespace }} expires soon, and new connections then fail. `metrix status` says when.
        - alert: MetrixOutputNotWritten
          # Workers take turns at trying, and each begins without a fault.
          expr: max by (namespace, run) (max_over_time(metrix_output_fault[2m])) > 0
          for: 5m
          labels: {severity: warning}
          annotations:
            summary: Run {{ $labels.run }} cannot write its output. `metrix status` says why.
        - alert: MetrixRunStandsStill
          # A run should advance in any of three cases:
          # 1. It has workers.
          # 2. It has lost its last workers, and the coordinators say that it has not ended. A deleted Job looks the same, hence the
          #    short range. A refit has a name of its own at the coordinators, but its pods have that of the run. whole_name keeps
          #    the two apart until they are counted.
          # 3. It had workers, and kube-state-metrics says that its Job is active. This needs no coordinator's series.
          expr: >-
            (
              count by (namespace, run) (last_over_time(metrix_progress_total{run!=""}[5m]))
              or count by (namespace, run) (
                label_replace(
                  label_replace(
                    max by (namespace, run) (metrix_coordinator_members) == 0
                    and max by (namespace, run) (max_over_time(metrix_coordinator_members[90m])) > 0,
                    "whole_name", "$1", "run", "(.+)"
                  ),
                  "run", "$1", "run", "(.+)-refit-[0-9a-f]{8}"
                )
              )
              or count by (namespace, run) (
                label_replace(kube_job_status_active > 0, "run", "$1", "job_name", "(.+)")
                and on (namespace, run) last_over_time(metrix_progress_total[24h])
              )
            )
            unless on (namespace, run) rate(metrix_progress_total[10m]) > 0
          for: 30m
          labels: {severity: warning}
          annotations:
            summary: Run {{ $labels.run }} has made no progress for half an hour or more. Its workers may hang or be missing, unless its Job was deleted.
        - alert: MetrixLosesWorkers
          expr: sum by (namespace) (increase(metrix_coordinator_expiries_total[1h])) > 10
          labels: {severity: warning}
          annotations:
            summary: More than ten workers in {{ $labels.namespace }} have fallen silent within an hour.
