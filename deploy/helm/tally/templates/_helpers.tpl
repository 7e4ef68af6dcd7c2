{{/* The name of the StatefulSet. Node IDs and the names of Jobs add to it, so it is short. */}}
{{- define "tally.name" -}}
{{- $name := contains "tally" .Release.Name | ternary .Release.Name (printf "%s-tally" .Release.Name) -}}
{{- if gt (len $name) 45 }}{{ fail (printf "the name %s has more than 45 characters; choose a shorter release name" $name) }}{{ end -}}
{{- $name -}}
{{- end }}

{{- define "tally.selector" -}}
app.kubernetes.io/name: tally
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/component: node
{{- end }}

{{- define "tally.labels" -}}
app.kubernetes.io/name: tally
app.kubernetes.io/instance: {{ .Release.Name | quote }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The name of the Service for clients, and the domain of the pods. */}}
{{- define "tally.host" }}{{ include "tally.name" . }}.{{ .Release.Namespace }}.svc{{ end }}
{{- define "tally.domain" }}{{ include "tally.name" . }}-peers.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{ end }}

{{/* The addresses of all pods, with commas. The argument is a list of the context and a port. */}}
{{- define "tally.addresses" -}}
{{- $top := first . }}{{ $port := last . -}}
{{- range $i := until (add $top.Values.voters $top.Values.nonVoters | int) -}}
{{ if $i }},{{ end }}{{ include "tally.name" $top }}-{{ $i }}.{{ include "tally.domain" $top }}:{{ $port }}
{{- end -}}
{{- end }}

{{- define "tally.tlsSecret" }}{{ .Values.tls.secretName | default (printf "%s-tls" (include "tally.name" .)) }}{{ end }}
{{- define "tally.tokenSecret" }}{{ .Values.tokens.secretName | default (printf "%s-tokens" (include "tally.name" .)) }}{{ end }}

{{/* The names in the certificate, with commas. localhost is for kubectl port-forward. */}}
{{- define "tally.certificateNames" -}}
{{- $name := include "tally.name" . }}{{ $host := include "tally.host" . -}}
{{- $own := list (printf "*.%s" (include "tally.domain" .)) $name (printf "%s.%s" $name .Release.Namespace) $host (printf "%s.%s" $host .Values.clusterDomain) "localhost" -}}
{{- concat $own .Values.tls.extraNames | join "," -}}
{{- end }}

{{/* OpenShift refuses pods with IDs outside the range of their namespace, and fills in missing ones. */}}
{{- define "tally.securityContext" -}}
{{- $context := .Values.podSecurityContext | default dict }}
{{- $choice := toString .Values.platformChoosesUser }}
{{- if or (eq $choice "true") (and (ne $choice "false") (.Capabilities.APIVersions.Has "security.openshift.io/v1")) }}
{{- range $id := list "runAsUser" "runAsGroup" "fsGroup" }}
{{- if eq (get $context $id | int) 65532 }}{{ $context = omit $context $id }}{{ end }}
{{- end }}
{{- end }}
{{- toJson $context }}
{{- end }}

{{/* What the pods of nodes and of backups have in common. */}}
{{- define "tally.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ include "tally.securityContext" . }}
{{- range $key, $value := pick .Values "imagePullSecrets" "nodeSelector" "tolerations" "priorityClassName" "serviceAccountName" }}
{{- if $value }}
{{ $key }}: {{ toJson $value }}
{{- end }}
{{- end }}
{{- end }}

{{- define "tally.container" -}}
image: {{ required "name the image: --set image=registry.example.org/tally:VERSION" .Values.image | quote }}
resources: {{ toJson .Values.resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
{{- end }}

{{/* The environment with which tally reaches a bucket. It takes the values under "archive". */}}
{{- define "tally.bucketEnv" -}}
- { name: TALLY_BACKUP_ENDPOINT, value: {{ quote .endpoint }} }
- { name: TALLY_BACKUP_REGION, value: {{ .region | default "" | quote }} }
- { name: TALLY_BACKUP_INSTANCE_ROLE, value: {{ .instanceRole | default false | quote }} }
{{- if ne (.urlStyle | default "auto") "auto" }}
- { name: TALLY_BACKUP_URL_STYLE, value: {{ quote .urlStyle }} }
{{- end }}
{{- if .secretName }}
{{- range $key := list "AWS_ACCESS_KEY_ID" "AWS_SECRET_ACCESS_KEY" }}
- name: {{ $key }}
  valueFrom: { secretKeyRef: { name: {{ quote $.secretName }}, key: {{ $key }} } }
{{- end }}
{{- end }}
{{- end }}
