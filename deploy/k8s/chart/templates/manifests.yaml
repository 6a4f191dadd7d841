{{- /* Every manifest of deploy/k8s as it is, apart from what values.yaml changes. */ -}}
{{- $v := .Values }}
{{- if not (has (int $v.replicas) (list 1 3)) }}{{ fail "replicas must be 1 or 3" }}{{ end }}
{{- if eq (int $v.replicas) 1 }}
{{- range $other := list "coordinator-2" "coordinator-1" }}
{{- range dig "status" "conditions" list (lookup "v1" "Pod" $.Release.Namespace $other) }}
{{- if and (eq .type "Ready") (eq .status "True") }}
{{- fail (printf "%s still takes part in decisions, and coordinator-0 could make none alone. Take it out first: kubectl -n %s exec coordinator-0 -- metrix coordinators remove %s" $other $.Release.Namespace $other) }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
{{- /* A namespace with a quota on CPU limits takes no pod without one. */ -}}
{{- $limits := dict }}
{{- range (lookup "v1" "ResourceQuota" $.Release.Namespace "").items }}
{{- if hasKey .spec.hard "limits.cpu" }}{{ $limits = dict "cpu" "1" }}{{ end }}
{{- end }}
{{- $folders := list (ternary "small" "base" (eq (int $v.replicas) 1)) }}
{{- if $v.objectStore }}{{ $folders = append $folders "s3" }}{{ end }}
{{- if $v.monitoring }}{{ $folders = append $folders "monitoring" }}{{ end }}
{{- if eq (toString $v.controlPlane) "false" }}
{{- if $v.objectStore }}{{ fail "objectStore is a part of the control plane, so it needs controlPlane=true" }}{{ end }}
{{- $folders = list }}
{{- end }}
{{- range $folder := $folders }}
{{- range splitList "\n---\n" ($.Files.Get (printf "manifests/%s.yaml" $folder)) }}
{{- $o := fromYaml . }}
{{- $other := and (eq $folder "small") (has $o.metadata.name (list "s3" "worker-s3")) }}
{{- if not (or $other (has $o.kind (list "Namespace" "Secret")) (and (eq $o.kind "NetworkPolicy") (not $v.networkPolicies))) }}
{{- $_ := set $o.metadata "namespace" $.Release.Namespace }}
{{- if eq $o.kind "StatefulSet" }}
{{- $own := index $v $o.metadata.name }}
{{- $pod := $o.spec.template.spec }}
{{- $container := first $pod.containers }}
{{- with $own.image }}{{ $_ := set $container "image" . }}{{ end }}
{{- with $own.electionTimeout }}{{ $_ := set $container "env" (append $container.env (dict "name" "METRIX_ELECTION_TIMEOUT" "value" .)) }}{{ end }}
{{- $_ := mergeOverwrite $container.resources (dict "limits" $limits) $own.resources }}
{{- with $v.priorityClass }}{{ $_ := set $pod "priorityClassName" . }}{{ end }}
{{- with $v.nodeSelector }}{{ $_ := set $pod "nodeSelector" . }}{{ end }}
{{- with $v.tolerations }}{{ $_ := set $pod "tolerations" . }}{{ end }}
{{- if $v.anyUser }}{{ $_ := set $pod "securityContext" (omit $pod.securityContext "runAsUser" "runAsGroup" "fsGroup") }}{{ end }}
{{- range $v.pullSecrets }}{{ $_ := set $pod "imagePullSecrets" (append ($pod.imagePullSecrets | default list) (dict "name" .)) }}{{ end }}
{{- range $o.spec.volumeClaimTemplates }}
{{- if $v.storageClass }}{{ $_ := set .spec "storageClassName" $v.storageClass }}{{ end }}
{{- end }}
{{- end }}
{{- if and (eq $o.kind "NetworkPolicy") (eq $o.metadata.name "worker") (ne (int $v.storePort) 443) }}
{{- $_ := set $o.spec "egress" (append $o.spec.egress (dict "ports" (list (dict "protocol" "TCP" "port" (int $v.storePort))))) }}
{{- end }}
---
{{ toYaml $o }}
{{- end }}
{{- end }}
{{- end }}
