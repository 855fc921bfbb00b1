{{- if not .Values.existingSecret }}
{{- $name := include "ringfort.name" . }}
{{- $previous := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
# The values are generated once. Like the volumes, they outlive `helm uninstall`.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  password: {{ $previous.password | default (randAlphaNum 32 | b64enc) | quote }}
  secret: {{ $previous.secret | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
{{- if and .Values.backup.location (not .Values.backup.existingSecret) }}
{{- $name := include "ringfort.backupSecret" . }}
{{- $previous := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
{{- $user := $previous.username | default "" | b64dec | default (printf "backup-%s" (randAlphaNum 8 | lower)) }}
{{- $password := $previous.password | default "" | b64dec | default (randAlphaNum 32) }}
---
# The user of the backup job. Its name is random, so that a restore cannot replace it with the user of another cluster.
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
  annotations: {helm.sh/resource-policy: keep}
data:
  username: {{ b64enc $user | quote }}
  password: {{ b64enc $password | quote }}
  users: {{ printf "user %s on #%s %s\n" $user (sha256sum $password) (include "ringfort.backupRules" .) | b64enc | quote }}
{{- end }}
