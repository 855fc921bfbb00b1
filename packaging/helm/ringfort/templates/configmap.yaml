{{- $name := include "ringfort.name" . }}
{{- $initial := list }}
{{- range until (int (min .Values.replicas 3)) }}
  {{- $initial = append $initial (printf "%s-%d@%s-%d.%s:8379" $name . $name . (include "ringfort.domain" $)) }}
{{- end }}
# What depends on the number of pods. It is not in the template of the pods, so that scaling restarts none.
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ $name }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
data:
  initial-members: {{ join "," $initial | quote }}
  members: {{ include "ringfort.members" . | quote }}
