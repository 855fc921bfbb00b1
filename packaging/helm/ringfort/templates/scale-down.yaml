{{- $name := include "ringfort.name" . }}
# Before an upgrade or a rollback deletes pods, their members hand off their data and leave. The ConfigMap still lists the members
# of the running release then. If all of them stay, the job does not connect, so it cannot block the repair of a broken cluster.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-scale-down
  labels: {{- include "ringfort.labels" . | nindent 4 }}
  annotations:
    helm.sh/hook: pre-upgrade,pre-rollback
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
spec:
  ttlSecondsAfterFinished: 86400
  podFailurePolicy: # The status 2 is a refusal, which another attempt would get too.
    rules:
      - {action: FailJob, onExitCodes: {operator: In, values: [2]}}
  template:
    metadata:
      labels: {{- include "ringfort.releaseLabels" . | nindent 8 }}
        app.kubernetes.io/component: scale-down
    spec:
      {{- include "ringfort.pod" . | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: leave
          {{- include "ringfort.container" . | nindent 10 }}
          args:
            - leave
            - -h
            - {{ $name }}-0.{{ include "ringfort.domain" . }} # This pod never leaves.
            {{- if .Values.scaleDown.force }}
            - --force
            {{- end }}
            # Tools that run this hook before the first installation find no ConfigMap. The reference then stays as it is
            # written, and equals the last exception.
            - --except={{ include "ringfort.members" . }},$$(MEMBERS)
            - $(MEMBERS)
          env:
            - name: MEMBERS
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: members, optional: true}}
            {{- include "ringfort.clientEnv" . | nindent 12 }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 256Mi}
          {{- if .Values.tls.secretName }}
          volumeMounts: {{- include "ringfort.tlsMount" . | nindent 12 }}
      volumes: {{- include "ringfort.tlsVolume" . | nindent 8 }}
          {{- end }}
