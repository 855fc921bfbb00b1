{{- $labels := merge (dict) .Values.monitoring.labels (include "ringfort.labels" . | fromYaml) }}
{{- if .Values.monitoring.podMonitor }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: {{ include "ringfort.name" . }}
  labels: {{ toJson $labels }}
spec:
  selector:
    matchLabels: {{- include "ringfort.nodeLabels" . | nindent 6 }}
  podMetricsEndpoints:
    {{- range until (int .Values.instances) }}
    - port: http{{ if . }}-{{ . }}{{ end }}
      interval: {{ $.Values.monitoring.interval }}
      {{- if include "ringfort.https" $ }}
      scheme: https
      tlsConfig:
        serverName: {{ include "ringfort.host" $ }}
        {{- with $.Values.tls.caKey }}
        ca: {secret: {name: {{ $.Values.tls.secretName }}, key: {{ . }}}}
        {{- end }}
      {{- end }}
      # The rules and the dashboard expect one job for each cluster. The name of a member outlives the address of its pod.
      relabelings:
        - {action: replace, targetLabel: job, replacement: "ringfort/{{ $.Release.Namespace }}/{{ $.Release.Name }}"}
        - {action: replace, targetLabel: instance, sourceLabels: [__meta_kubernetes_pod_name], replacement: "${1}{{ if . }}+{{ . }}{{ end }}"}
    {{- end }}
{{- end }}
{{- if .Values.monitoring.rules }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ include "ringfort.name" . }}
  labels: {{ toJson $labels }}
spec: {{- .Files.Get "files/alerts.yml" | required "files/alerts.yml, a link to packaging/prometheus/alerts.yml, is missing" | nindent 2 }}
{{- end }}
