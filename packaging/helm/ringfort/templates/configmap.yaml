{{- $name := include "ringfort.name" . }}
{{- $initial := list }}
{{- /* A cluster is created only if all of these pods are empty, so more of them are safer, and slower to install. */}}
{{- range until (int (min .Values.replicas 9)) }}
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
