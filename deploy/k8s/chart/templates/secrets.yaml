{{- /* Certificates like those of "metrix certs", and the key of the object store. They are made once. Those that somebody else has
made stay as they are. */ -}}
{{- if and (ne (toString .Values.createSecrets) "false") (ne (toString .Values.controlPlane) "false") }}
{{- $space := .Release.Namespace }}
{{- $authority := genCAWithKey "metrix authority" 3650 (genPrivateKey "ecdsa") }}
{{- $made := lookup "v1" "Secret" $space "worker-tls" }}
{{- if or (not $made) (eq "Helm" (dig "metadata" "labels" "app.kubernetes.io/managed-by" "" $made)) }}
{{- range $role := list "nats" "coordinator" "worker" }}
{{- $name := printf "%s.metrix" $role }}
{{- $own := genSignedCertWithKey $name nil (eq $role "nats" | ternary (list $name "*.nats-routes" "localhost") (list $name)) 3650 $authority (genPrivateKey "ecdsa") }}
{{- $data := dict "ca.crt" (b64enc $authority.Cert) "tls.crt" (b64enc $own.Cert) "tls.key" (b64enc $own.Key) }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $role }}-tls
  namespace: {{ $space }}
data: {{ toJson (get (lookup "v1" "Secret" $space (printf "%s-tls" $role)) "data" | default $data) }}
{{- end }}
{{- end }}
{{- $made = lookup "v1" "Secret" $space "s3" }}
{{- if and .Values.objectStore (or (not $made) (eq "Helm" (dig "metadata" "labels" "app.kubernetes.io/managed-by" "" $made))) }}
{{- $key := randAlphaNum 40 }}
{{- $config := printf "[default]\nregion = us-east-1\nendpoint_url = http://s3:7070\naws_access_key_id = metrix\naws_secret_access_key = %s\n" $key }}
{{- $data := dict "AWS_ACCESS_KEY_ID" (b64enc "metrix") "AWS_SECRET_ACCESS_KEY" (b64enc $key) "config" (b64enc $config) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: s3
  namespace: {{ $space }}
data: {{ toJson (get $made "data" | default $data) }}
{{- end }}
{{- end }}
