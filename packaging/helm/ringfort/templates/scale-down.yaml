{{- $name := include "ringfort.name" . }}
{{- $leave := empty .Values.scaleDown.to | ternary "" (.Values.scaleDown.force | ternary "ringfort leave --force" "ringfort leave") }}
{{- /* A rollback runs the hook of the old release, whose scaleDown.to was meant for the members of that time. */}}
{{- range $job := list (dict "name" "scale-down" "hook" "pre-upgrade" "leave" $leave) (dict "name" "rollback" "hook" "pre-rollback" "leave" "") }}
---
# Before Helm deletes pods, their members must have handed off their data and left. The ConfigMap is still that of the running
# release then. Tools that run this hook before the first installation find neither a ConfigMap nor a Secret.
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-{{ $job.name }}
  labels: {{- include "ringfort.labels" $ | nindent 4 }}
  annotations:
    helm.sh/hook: {{ $job.hook }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  ttlSecondsAfterFinished: 86400
  podFailurePolicy: # The status 2 is a refusal, which another attempt would get too.
    rules:
      - {action: FailJob, onExitCodes: {operator: In, values: [2]}}
  template:
    metadata:
      labels: {{- include "ringfort.releaseLabels" $ | nindent 8 }}
        app.kubernetes.io/component: {{ $job.name }}
    spec:
      {{- include "ringfort.pod" $ | nindent 6 }}
      restartPolicy: Never
      containers:
        - name: leave
          {{- include "ringfort.container" $ | nindent 10 }}
          command:
            - sh
            - -c
            - |
              {{- $.Files.Get "files/scale-down.sh" | trim | nindent 14 }}
          env:
            - {name: NAME, value: {{ quote $name }}}
            - {name: SERVICE, value: {{ include "ringfort.host" $ }}}
            - {name: FIRST_POD, value: {{ $name }}-0.{{ include "ringfort.domain" $ }}}
            - name: RUNNING
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: members, optional: true}}
            - {name: WANTED, value: {{ include "ringfort.members" $ | quote }}}
            - {name: LEAVE, value: {{ quote $job.leave }}}
            {{- if eq $job.name "rollback" }}
            - {name: UNLOCK, value: "kubectl delete secret -n {{ $.Release.Namespace }} -l owner=helm,name={{ $.Release.Name }},status=pending-rollback"}
            {{- end }}
            {{- include "ringfort.clientEnv" $ | nindent 12 }}
          resources:
            requests: {cpu: 10m, memory: 64Mi}
            limits: {memory: 256Mi}
          {{- if $.Values.tls.secretName }}
          volumeMounts: {{- include "ringfort.tlsMount" $ | nindent 12 }}
      volumes: {{- include "ringfort.tlsVolume" $ | nindent 8 }}
          {{- end }}
{{- end }}
