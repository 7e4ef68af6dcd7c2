{{- $archive := .Values.archive | default dict }}
{{- if and $archive.to $archive.checkSchedule }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "tally.name" . | trunc 46 }}-check
  labels: {{- include "tally.labels" . | nindent 4 }}
spec:
  schedule: {{ quote $archive.checkSchedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      # Each attempt downloads the whole archive.
      backoffLimit: 0
      activeDeadlineSeconds: {{ $archive.checkDeadlineSeconds | default 21600 | int }}
      template:
        spec:
          {{- include "tally.pod" . | nindent 10 }}
          restartPolicy: Never
          containers:
            - name: check
              {{- $values := dict "image" .Values.image "resources" ($archive.checkResources | default .Values.resources) }}
              {{- include "tally.container" (dict "Values" $values) | nindent 14 }}
              args: [backup, --check, {{ quote $archive.to }}, --max-age={{ $archive.maxAge | default "2h" }}]
              env:
                {{- if hasPrefix "s3://" $archive.to }}
                {{- include "tally.bucketEnv" $archive | nindent 16 }}
                {{- end }}
                {{- range .Values.extraEnv }}
                - {{ toJson . }}
                {{- end }}
              volumeMounts: {{ .Values.extraVolumeMounts | default list | toJson }}
          volumes: {{ .Values.extraVolumes | default list | toJson }}
{{- end }}
