{{- $backup := .Values.backup }}
{{- $host := include "ringfort.host" . }}
{{- $jobs := dict
    "backup" (dict "schedule" $backup.schedule "args" (list "backup" "-h" $host "--retain" $backup.retain))
    "verify" (dict "schedule" $backup.verifySchedule "args" (list "backup" "--verify" "-h" $host))
    "restore" (dict "schedule" "" "args" (concat (list "restore" "-h" $host) $backup.restoreArgs)) }}
{{- range $kind, $job := empty $backup.location | ternary dict $jobs }}
---
# A job without a schedule runs only on request: kubectl create job NAME --from cronjob/...
apiVersion: batch/v1
kind: CronJob
metadata:
  name: {{ include "ringfort.name" $ }}-{{ $kind }}
  labels: {{- include "ringfort.labels" $ | nindent 4 }}
spec:
  schedule: {{ $job.schedule | default "0 0 30 2 *" | quote }} {{- /* There is no 30 February. */}}
  suspend: {{ empty $job.schedule }}
  concurrencyPolicy: Forbid
  jobTemplate:
    spec:
      backoffLimit: 2
      podFailurePolicy: # Another attempt would get the same usage error, or bury the list of what is missing.
        rules:
          - {action: FailJob, onExitCodes: {operator: In, values: [2, 3]}}
      {{- if ne $kind "restore" }}
      # A job that hangs would prevent all later ones. The default is repeated for `--reuse-values` from an older chart.
      activeDeadlineSeconds: {{ $backup.deadlineSeconds | default 21600 | int }}
      {{- end }}
      template:
        metadata:
          labels: {{- include "ringfort.releaseLabels" $ | nindent 12 }}
            app.kubernetes.io/component: {{ $kind }}
        spec:
          {{- include "ringfort.pod" $ | nindent 10 }}
          restartPolicy: Never
          {{- with $backup.serviceAccountName }}
          serviceAccountName: {{ . }}
          {{- end }}
          containers:
            - name: {{ $kind }}
              {{- include "ringfort.container" $ | nindent 14 }}
              args:
                {{- toYaml $job.args | nindent 16 }}
                {{- if $backup.keySecretName }}
                - --key-file=/etc/ringfort/backup/key
                {{- end }}
                - {{ quote $backup.location }}
              env:
                - {name: HOME, value: /tmp}
                {{- if eq $kind "restore" }}
                {{- include "ringfort.clientEnv" $ | nindent 16 }}
                {{- else }}
                - name: RINGFORT_USER
                  valueFrom: {secretKeyRef: {name: {{ include "ringfort.backupSecret" $ }}, key: username}}
                - name: RINGFORT_PASSWORD
                  valueFrom: {secretKeyRef: {name: {{ include "ringfort.backupSecret" $ }}, key: password}}
                {{- include "ringfort.tlsEnv" $ | nindent 16 }}
                {{- end }}
              {{- with $backup.envSecretName }}
              envFrom: [{secretRef: {name: {{ . }}}}]
              {{- end }}
              resources: {{ toJson $backup.resources }}
              volumeMounts:
                - {name: tmp, mountPath: /tmp}
                {{- include "ringfort.tlsMount" $ | nindent 16 }}
                {{- if $backup.claimName }}
                - {name: backup, mountPath: /backup}
                {{- end }}
                {{- if $backup.keySecretName }}
                - {name: key, mountPath: /etc/ringfort/backup, readOnly: true}
                {{- end }}
          volumes:
            - {name: tmp, emptyDir: {}}
            {{- include "ringfort.tlsVolume" $ | nindent 12 }}
            {{- with $backup.claimName }}
            - {name: backup, persistentVolumeClaim: {claimName: {{ . }}}}
            {{- end }}
            {{- with $backup.keySecretName }}
            - {name: key, secret: {secretName: {{ . }}, defaultMode: 0440}}
            {{- end }}
{{- end }}
