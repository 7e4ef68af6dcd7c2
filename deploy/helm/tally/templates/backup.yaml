{{- if .Values.backup.claimName }}
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "tally.name" . }}-backup
  labels: {{- include "tally.labels" . | nindent 4 }}
spec:
  schedule: {{ quote .Values.backup.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 3
      activeDeadlineSeconds: {{ .Values.backup.deadlineSeconds | default 3600 | int }}
      template:
        spec:
          {{- include "tally.pod" . | nindent 10 }}
          restartPolicy: Never
          # The image has no shell, so each step is a container.
          initContainers:
            - name: token
              {{- include "tally.container" . | nindent 14 }}
              args: [token, --secret-file=/etc/tally/tokens/secret, --user=backup, --role=admin, --to-file=/run/tally/token
                {{- range $claim := list "issuer" "audience" }}
                {{- with get $.Values.settings (print "jwt-" $claim) }}, {{ printf "--%s=%v" $claim . | quote }}{{ end }}
                {{- end }}]
              volumeMounts:
                - { name: tokens, mountPath: /etc/tally/tokens, readOnly: true }
                - { name: token, mountPath: /run/tally }
            - name: backup
              {{- include "tally.container" . | nindent 14 }}
              args:
                - backup
                - /backup/tally.backup
                - --keep={{ .Values.backup.keep | default 7 | int }}
                - --endpoints={{ include "tally.addresses" (list . 8101) }}
                - --ca-file=/etc/tally/tls/ca.crt
                - --token-file=/run/tally/token
                - --timeout=30s
              volumeMounts:
                - { name: tls, mountPath: /etc/tally/tls, readOnly: true }
                - { name: token, mountPath: /run/tally, readOnly: true }
                - { name: backup, mountPath: /backup }
          containers:
            - name: check
              {{- include "tally.container" . | nindent 14 }}
              args: [backup, --check, /backup/tally.backup]
              volumeMounts:
                - { name: backup, mountPath: /backup, readOnly: true }
          volumes:
            - name: tls
              secret: { secretName: {{ include "tally.tlsSecret" . | quote }}, items: [{ key: ca.crt, path: ca.crt }] }
            - name: tokens
              secret: { secretName: {{ include "tally.tokenSecret" . | quote }}, defaultMode: 0440 }
            - name: token
              emptyDir: { medium: Memory }
            - name: backup
              persistentVolumeClaim: { claimName: {{ quote .Values.backup.claimName }} }
{{- end }}
