{{- $name := include "tally.name" . }}
{{- $replicas := add .Values.voters .Values.nonVoters }}
{{- $before := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "metadata" "annotations" "tally/voters" "0" | int }}
{{- if le $replicas (div $before 2) }}
{{- fail (printf "%d pods are no majority of the %d voters; remove fewer than half of them in one upgrade" $replicas $before) }}
{{- end }}
{{- if ne (empty .Values.tokens.provider.issuer) (empty .Values.tokens.provider.audience) }}
{{- fail "set both tokens.provider.issuer and tokens.provider.audience" }}
{{- end }}
{{- /* A value that was set to null is missing, even if values.yaml has it. */}}
{{- $archive := .Values.archive | default dict }}
{{- $restoreFrom := .Values.restore.from | default "" }}
{{- $bucket := or (hasPrefix "s3://" ($archive.to | default "")) (hasPrefix "s3://" $restoreFrom) }}
{{- if and $bucket (not (and $archive.endpoint (or $archive.secretName $archive.instanceRole))) }}
{{- fail "a bucket needs archive.endpoint, and archive.secretName or archive.instanceRole" }}
{{- end }}
{{- if and $restoreFrom .Values.restore.claimName }}
{{- fail "set only one of restore.from and restore.claimName" }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "tally.labels" . | nindent 4 }}
  annotations:
    tally/voters: {{ .Values.voters | quote }}
spec:
  replicas: {{ $replicas }}
  serviceName: {{ $name }}-peers
  # No pod is ready without the others, so they must start together.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "tally.selector" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "tally.selector" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations: {{ merge (dict "tally/rules" (sha256sum .Values.tokens.rules) "tally/revoked" (sha256sum (default "" .Values.tokens.revoked))) .Values.podAnnotations | toJson }}
    spec:
      {{- include "tally.pod" . | nindent 6 }}
      terminationGracePeriodSeconds: {{ add .Values.drainSeconds 25 }}
      {{- with .Values.affinity }}
      affinity: {{ toJson . }}
      {{- end }}
      topologySpreadConstraints:
        {{- range list "topology.kubernetes.io/zone" "kubernetes.io/hostname" }}
        - topologyKey: {{ . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels: {{- include "tally.selector" $ | nindent 14 }}
        {{- end }}
      containers:
        - name: tally
          {{- include "tally.container" . | nindent 10 }}
          args:
            - serve
            - --node-id=$(POD_NAME)
            - --peers={{ include "tally.addresses" (list . 9101) }}
            - --voters={{ .Values.voters }}
            - --peer-addr=:9101
            - --advertise-peer-addr=$(POD_NAME).{{ include "tally.domain" . }}:9101
            - --http-addr=:8101
            - --advertise-http-url=https://$(POD_NAME).{{ include "tally.domain" . }}:8101
            - --peer-tls-ca=/etc/tally/tls/ca.crt
            - --peer-tls-cert=/etc/tally/tls/tls.crt
            - --peer-tls-key=/etc/tally/tls/tls.key
            - --http-tls-cert=/etc/tally/tls/tls.crt
            - --http-tls-key=/etc/tally/tls/tls.key
            - --identity=jwt
            - --jwt-secret-file=/etc/tally/tokens/secret
            - --drain-time={{ .Values.drainSeconds }}s
            {{- if .Values.redis }}
            - --redis-addr=:6379
            {{- end }}
            {{- with .Values.history }}
            - --history={{ . }}
            {{- end }}
            {{- if .Values.tokens.rules }}
            - --user-rules-file=/etc/tally/rules/rules.yaml
            {{- end }}
            {{- if .Values.tokens.revoked }}
            - --revoked-tokens-file=/etc/tally/revoked/revoked.yaml
            {{- end }}
            {{- if .Values.tokens.guests }}
            {{- $_ := required "tokens.guests needs tokens.rules, with a rule for guests" .Values.tokens.rules }}
            - --guest-secret-file=/etc/tally/tokens/guest-secret
            {{- end }}
            {{- range $key, $value := .Values.tokens.provider }}
            {{- if $value }}
            - {{ printf "--oidc-%s=%s" $key $value | quote }}
            {{- end }}
            {{- end }}
            {{- if .Values.restore.claimName }}
            - {{ printf "--restore-from=/restore/%s" .Values.restore.file | quote }}
            {{- end }}
            {{- with $restoreFrom }}
            - {{ printf "--restore-from=%s" . | quote }}
            {{- end }}
            {{- if $archive.to }}
            {{- range $key, $value := pick $archive "to" "interval" "keep" }}
            - {{ printf "--backup-%s=%s" $key $value | quote }}
            {{- end }}
            {{- end }}
            {{- range $key, $values := .Values.settings }}
            {{- range $value := kindIs "slice" $values | ternary $values (list $values) }}
            {{- /* Helm would print a large number with an exponent. */}}
            - {{ printf "--%s=%s" $key (kindIs "string" $value | ternary $value (toJson $value)) | quote }}
            {{- end }}
            {{- end }}
          env:
            - name: POD_NAME
              valueFrom: { fieldRef: { fieldPath: metadata.name } }
            # The root of a volume may have other files, or be open to every user.
            - { name: TALLY_DATA_DIR, value: /var/lib/tally/data }
            # For commands in kubectl exec.
            - { name: TALLY_ENDPOINTS, value: "localhost:8101" }
            - { name: TALLY_CA_FILE, value: /etc/tally/tls/ca.crt }
            - { name: TALLY_TOKEN_FILE, value: /run/tally/token }
            {{- if $bucket }}
            {{- include "tally.bucketEnv" $archive | nindent 12 }}
            {{- end }}
            {{- range .Values.extraEnv }}
            - {{ toJson . }}
            {{- end }}
          ports:
            - { name: https, containerPort: 8101 }
            - { name: peer, containerPort: 9101 }
            {{- if .Values.redis }}
            - { name: redis, containerPort: 6379 }
            {{- end }}
          # A node answers while it loads its data. With refuse-while-loading: false, it gets 15 minutes.
          startupProbe:
            httpGet: { path: /livez, port: https, scheme: HTTPS }
            periodSeconds: 1
            failureThreshold: 900
          livenessProbe:
            httpGet: { path: /livez, port: https, scheme: HTTPS }
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          # An election must not take all pods out of the Service, so one failure is not enough.
          readinessProbe:
            httpGet: { path: /readyz, port: https, scheme: HTTPS }
            periodSeconds: 2
            timeoutSeconds: 2
            failureThreshold: 3
          volumeMounts:
            - { name: data, mountPath: /var/lib/tally }
            - { name: run, mountPath: /run/tally }
            - { name: tls, mountPath: /etc/tally/tls, readOnly: true }
            - { name: tokens, mountPath: /etc/tally/tokens, readOnly: true }
            {{- if .Values.tokens.rules }}
            - { name: rules, mountPath: /etc/tally/rules, readOnly: true }
            {{- end }}
            {{- if .Values.tokens.revoked }}
            - { name: revoked, mountPath: /etc/tally/revoked, readOnly: true }
            {{- end }}
            {{- if .Values.restore.claimName }}
            - { name: restore, mountPath: /restore, readOnly: true }
            {{- end }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - name: run
          emptyDir: { medium: Memory, sizeLimit: 1Mi }
        - name: tls
          secret:
            secretName: {{ include "tally.tlsSecret" . | quote }}
            defaultMode: 0440
            # Not the key of the authority.
            items: [{ key: ca.crt, path: ca.crt }, { key: tls.crt, path: tls.crt }, { key: tls.key, path: tls.key }]
        - name: tokens
          secret: { secretName: {{ include "tally.tokenSecret" . | quote }}, defaultMode: 0440 }
        {{- if .Values.tokens.rules }}
        - name: rules
          configMap: { name: {{ $name }}-rules }
        {{- end }}
        {{- if .Values.tokens.revoked }}
        - name: revoked
          configMap: { name: {{ $name }}-revoked }
        {{- end }}
        {{- with .Values.restore.claimName }}
        - name: restore
          persistentVolumeClaim: { claimName: {{ quote . }} }
        {{- end }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources: { requests: { storage: {{ .Values.storage.size | quote }} } }
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
{{- /* With fewer than three voters none can be lost, and a budget would block every drain. */}}
{{- if ge (int .Values.voters) 3 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "tally.labels" . | nindent 4 }}
spec:
  maxUnavailable: {{ div (sub .Values.voters 1) 2 }}
  selector:
    matchLabels: {{- include "tally.selector" . | nindent 6 }}
{{- end }}
{{- with .Values.tokens.rules }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-rules
  labels: {{- include "tally.labels" $ | nindent 4 }}
data:
  rules.yaml: {{ quote . }}
{{- end }}
{{- with .Values.tokens.revoked }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}-revoked
  labels: {{- include "tally.labels" $ | nindent 4 }}
data:
  revoked.yaml: {{ quote . }}
{{- end }}
