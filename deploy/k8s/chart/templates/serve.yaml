{{- /* metrix serve. Values that are reused from an older chart lack the defaults of "serve", so they stand here too. */ -}}
{{- $v := .Values }}
{{- $own := $v.serve | default dict }}
{{- if and $own.index (not $own.model) }}{{ fail "serve.index needs serve.model" }}{{ end }}
{{- if $own.model }}
{{- $space := .Release.Namespace }}
{{- $common := dict "app.kubernetes.io/name" "metrix" "app.kubernetes.io/instance" "metrix" }}
{{- $selector := merge (dict "app.kubernetes.io/component" "serve") $common }}
{{- $labels := merge (dict "app.kubernetes.io/part-of" "metrix") $selector }}
{{- $resources := mergeOverwrite (dict "requests" (dict "cpu" "1" "memory" "2Gi") "limits" dict) ($own.resources | default dict) }}
{{- range (lookup "v1" "ResourceQuota" $space "").items }}
{{- $hard := .spec.hard }}
{{- range $name := list "cpu" "memory" }}
{{- if and (hasKey $hard (print "limits." $name)) (not (hasKey $resources.limits $name)) }}{{ $_ := set $resources.limits $name (get $resources.requests $name) }}{{ end }}
{{- end }}
{{- end }}
{{- $gpu := hasKey $resources.limits "nvidia.com/gpu" }}
{{- $beside := $v.coordinator.image | splitList "@" | first }}
{{- if not (contains "metrix-coordinator:" $beside) }}{{ $beside = "" }}{{ end }}
{{- $image := $own.image | default (get ($v.worker | default dict) (ternary "gpuImage" "image" $gpu)) | default (replace "metrix-coordinator:" (ternary "metrix-worker-gpu:" "metrix-worker:" $gpu) $beside) }}
{{- if not $image }}{{ fail "serve.image is needed, since coordinator.image does not tell where the workers' image is" }}{{ end }}
{{- $scheme := ternary "HTTPS" "HTTP" (not (empty $own.tlsSecret)) }}
{{- $token := $own.tokenSecret | default "serve-token" }}
{{- if not $own.tokenSecret }}
{{- if eq (toString $v.createSecrets) "false" }}{{ fail "with createSecrets=false, serve.tokenSecret must name a Secret with the key token" }}{{ end }}
---
apiVersion: v1
kind: Secret
metadata: {name: serve-token, namespace: {{ $space }}, labels: {{ toJson $labels }}}
data: {{ toJson (get (lookup "v1" "Secret" $space "serve-token") "data" | default (dict "token" (randAlphaNum 40 | b64enc))) }}
{{- end }}
---
apiVersion: v1
kind: Service
metadata: {name: serve, namespace: {{ $space }}, labels: {{ toJson $labels }}}
spec:
  selector: {{ toJson $selector }}
  ports:
    - {name: {{ lower $scheme }}, port: 8080, targetPort: api}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: {name: serve, namespace: {{ $space }}, labels: {{ toJson $labels }}}
spec:
  selector: {matchLabels: {{ toJson $selector }}}
  maxUnavailable: 1
  unhealthyPodEvictionPolicy: AlwaysAllow
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: serve, namespace: {{ $space }}, labels: {{ toJson $labels }}}
spec:
  replicas: {{ dig "replicas" 2 $own | int }}
  # A pod whose model and index do not match never becomes ready, so it replaces none.
  strategy: {rollingUpdate: {maxUnavailable: 0, maxSurge: 1}}
  selector: {matchLabels: {{ toJson $selector }}}
  template:
    metadata:
      labels: {{ toJson $labels }}
      annotations: {sidecar.istio.io/inject: "false"}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 120
      {{- with $own.serviceAccount }}
      serviceAccountName: {{ quote . }}
      {{- end }}
      {{- with $v.priorityClass }}
      priorityClassName: {{ quote . }}
      {{- end }}
      {{- with $v.nodeSelector }}
      nodeSelector: {{ toJson . }}
      {{- end }}
      {{- with concat ($v.tolerations | default list) (ternary (list (dict "key" "nvidia.com/gpu" "operator" "Exists" "effect" "NoSchedule")) list $gpu) }}
      tolerations: {{ toJson . }}
      {{- end }}
      {{- with $v.pullSecrets }}
      imagePullSecrets:
        {{- range . }}
        - name: {{ quote . }}
        {{- end }}
      {{- end }}
      topologySpreadConstraints:
        - maxSkew: 1
          topologyKey: kubernetes.io/hostname
          whenUnsatisfiable: ScheduleAnyway
          labelSelector: {matchLabels: {{ toJson $selector }}}
          matchLabelKeys: [pod-template-hash]
      securityContext:
        runAsNonRoot: true
        {{- if not $v.anyUser }}
        runAsUser: 65532
        runAsGroup: 65532
        {{- end }}
        seccompProfile: {type: RuntimeDefault}
      containers:
        - name: serve
          image: {{ quote $image }}
          imagePullPolicy: IfNotPresent
          terminationMessagePolicy: FallbackToLogsOnError
          command: [metrix, serve]
          args: {{ toJson (concat (list $own.model) ($own.args | default list)) }}
          env:
            - {name: METRIX_LISTEN, value: ":8080"}
            - {name: METRIX_INDEX, value: {{ $own.index | default "" | quote }}}
            - name: METRIX_TOKEN
              valueFrom: {secretKeyRef: {name: {{ quote $token }}, key: token}}
            - name: METRIX_THREADS
              valueFrom: {resourceFieldRef: {containerName: serve, resource: requests.cpu}}
            {{- if $own.tlsSecret }}
            - {name: METRIX_CERT, value: /etc/tls/tls.crt}
            - {name: METRIX_KEY, value: /etc/tls/tls.key}
            {{- end }}
            {{- if $gpu }}
            - {name: METRIX_ENGINE, value: xla} # a pod whose GPU does not work must not serve on the CPU
            {{- else }}
            - {name: NVIDIA_VISIBLE_DEVICES, value: void}
            {{- end }}
            - {name: HOME, value: /tmp} # for caches
            - name: HF_TOKEN # for gated models
              valueFrom: {secretKeyRef: {name: huggingface, key: HF_TOKEN, optional: true}}
            {{- if and $v.objectStore (or (hasPrefix "s3://metrix/" $own.model) (hasPrefix "s3://metrix/" ($own.index | default ""))) }}
            - {name: AWS_CONFIG_FILE, value: /etc/s3/config}
            {{- end }}
            - {name: AWS_SHARED_CREDENTIALS_FILE, value: /etc/storage/credentials}
          envFrom:
            - secretRef: {name: storage, optional: true}
          ports:
            - {name: api, containerPort: 8080}
          # /healthz answers while the model loads, so a large index needs no longer startup probe.
          startupProbe:
            httpGet: {path: /healthz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet: {path: /healthz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet: {path: /readyz, port: api, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 5
          # A pod that is deleted gets new connections until all proxies have learnt of that.
          lifecycle:
            preStop: {sleep: {seconds: 10}}
          resources: {{ toJson $resources }}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: tmp, mountPath: /tmp}
            - {name: storage, mountPath: /etc/storage, readOnly: true}
            {{- if $v.objectStore }}
            - {name: s3, mountPath: /etc/s3, readOnly: true}
            {{- end }}
            {{- if $own.tlsSecret }}
            - {name: tls, mountPath: /etc/tls, readOnly: true}
            {{- end }}
            {{- if $own.claim }}
            - {name: data, mountPath: /data, readOnly: true}
            {{- end }}
      volumes:
        - {name: tmp, emptyDir: {}}
        - {name: storage, secret: {secretName: storage, optional: true}}
        {{- if $v.objectStore }}
        - {name: s3, secret: {secretName: s3, optional: true}}
        {{- end }}
        {{- with $own.tlsSecret }}
        - {name: tls, secret: {secretName: {{ quote . }}}}
        {{- end }}
        {{- with $own.claim }}
        - {name: data, persistentVolumeClaim: {claimName: {{ quote . }}, readOnly: true}}
        {{- end }}
{{- if $v.networkPolicies }}
---
# Anybody may call the server, which asks for its token. It reaches DNS and the object storage.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: serve, namespace: {{ $space }}, labels: {{ toJson $labels }}}
spec:
  podSelector: {matchLabels: {{ toJson $selector }}}
  policyTypes: [Ingress, Egress]
  ingress:
    - ports: [{protocol: TCP, port: api}]
  egress:
    - ports:
        - {protocol: UDP, port: 53}
        - {protocol: UDP, port: 5353}
        {{- range uniq (list 53 5353 443 (int ($v.storePort | default 443))) }}
        - {protocol: TCP, port: {{ . }}}
        {{- end }}
    - to: # the agent of EKS Pod Identity, which gives a pod the keys of its role
        - ipBlock: {cidr: 169.254.170.23/32}
        - ipBlock: {cidr: "fd00:ec2::23/128"}
      ports: [{protocol: TCP, port: 80}]
{{- if $v.objectStore }}
{{- $store := merge (dict "app.kubernetes.io/component" "s3") $common }}
    - to: [{podSelector: {matchLabels: {{ toJson $store }}}}]
      ports: [{protocol: TCP, port: s3}]
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata: {name: serve-s3, namespace: {{ $space }}, labels: {{ toJson $labels }}}
spec:
  podSelector: {matchLabels: {{ toJson $store }}}
  policyTypes: [Ingress]
  ingress:
    - from: [{podSelector: {matchLabels: {{ toJson $selector }}}}]
      ports: [{protocol: TCP, port: s3}]
{{- end }}
{{- end }}
{{- if $v.monitoring }}
---
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata: {name: metrix-serve, namespace: {{ $space }}, labels: {{ toJson $labels }}}
spec:
  selector: {matchLabels: {{ toJson $selector }}}
  podMetricsEndpoints:
    - port: api
      path: /metrics
      authorization: {credentials: {name: {{ quote $token }}, key: token}}
      {{- if $own.tlsSecret }}
      scheme: https
      tlsConfig: {insecureSkipVerify: true} # the certificate names no pod
      {{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata: {name: metrix-serve, namespace: {{ $space }}, labels: {{ toJson $labels }}}
spec:
  groups:
    - name: metrix-serve
      rules:
        - alert: MetrixServesStaleModel
          expr: max by (namespace) (metrix_serve_stale) > 0
          for: 1h
          labels: {severity: warning}
          annotations:
            summary: A server has not taken up its new model or index for an hour. /v1/models says why.
{{- end }}
{{- end }}
