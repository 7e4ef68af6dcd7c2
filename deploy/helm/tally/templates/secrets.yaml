{{- /* An upgrade reads the secrets back. New ones would cut the pods off from each other.
  Like the volumes, they outlive the release, so that tokens and the clients' ca.crt stay valid. */}}
{{- if not .Values.tokens.secretName }}
{{- $name := include "tally.tokenSecret" . }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "tally.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
data:
  secret: {{ lookup "v1" "Secret" .Release.Namespace $name | dig "data" "secret" (randAlphaNum 64 | b64enc) }}
  guest-secret: {{ lookup "v1" "Secret" .Release.Namespace $name | dig "data" "guest-secret" (randAlphaNum 64 | b64enc) }}
{{- end }}
{{- $name := include "tally.tlsSecret" . }}
{{- $names := include "tally.certificateNames" . }}
{{- if .Values.tls.issuerRef }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  labels: {{- include "tally.labels" . | nindent 4 }}
spec:
  secretName: {{ $name }}
  issuerRef: {{ toJson .Values.tls.issuerRef }}
  dnsNames: {{ splitList "," $names | toJson }}
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA }
{{- else if not .Values.tls.secretName }}
{{- $old := lookup "v1" "Secret" .Release.Namespace $name }}
{{- $data := dig "data" dict $old }}
{{- if ne (dig "metadata" "annotations" "tally/names" "" $old) $names }}
{{- /* Other names need another certificate, from the same CA, because pods and clients trust only
  that one. The manual's rotation of the CA gets here by removing the annotation. */}}
{{- $ca := "" }}
{{- if hasKey $data "ca.key" }}
{{- $ca = buildCustomCert (get $data "ca.crt") (get $data "ca.key") }}
{{- else if hasKey $data "ca.crt" }}
{{- fail (printf "the chart must issue a new certificate, but the Secret %s has no ca.key; put the CA's key back, or supply your own Secret with tls.secretName" $name) }}
{{- else }}
{{- $ca = genCAWithKey (printf "%s authority" (include "tally.name" .)) 3650 (genPrivateKey "ecdsa") }}
{{- end }}
{{- $cert := genSignedCertWithKey (include "tally.name" .) nil (splitList "," $names | toJson | fromJsonArray) 3650 $ca (genPrivateKey "ecdsa") }}
{{- $data = dict "ca.crt" (b64enc $ca.Cert) "ca.key" (b64enc $ca.Key) "tls.crt" (b64enc $cert.Cert) "tls.key" (b64enc $cert.Key) }}
{{- end }}
---
apiVersion: v1
kind: Secret
type: kubernetes.io/tls
metadata:
  name: {{ $name }}
  labels: {{- include "tally.labels" . | nindent 4 }}
  annotations:
    helm.sh/resource-policy: keep
    tally/names: {{ quote $names }}
data: {{ toJson $data }}
{{- end }}
