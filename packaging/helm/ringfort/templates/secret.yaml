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
