{{- $policy := .Values.networkPolicy | default dict }} {{- /* `--reuse-values` from an older chart has none. */}}
{{- if $policy.enabled }}
{{- $more := sub .Values.instances 1 }}
{{- $clientPorts := list (dict "port" 6379 "endPort" (eq $more 0 | ternary 6379 (add 6380 $more))) (dict "port" 7379 "endPort" (add 7379 $more)) }}
{{- $config := include "ringfort.config" . | fromJson }}
{{- $replicaListen := get $config "replica-listen" | default "auto" }}
{{- with regexFind "[0-9]+$" (get $config "sentinel-listen") }}
  {{- $clientPorts = append $clientPorts (dict "port" (atoi .) "endPort" (add (atoi .) $more)) }}
  {{- if eq $replicaListen "auto" }}
    {{- $replicaListen = printf ":%d" (add (atoi .) 1000) }}
  {{- end }}
{{- end }}
{{- with regexFind "[0-9]+$" $replicaListen }}
  {{- $clientPorts = append $clientPorts (dict "port" (atoi .) "endPort" (add (atoi .) $more)) }}
{{- end }}
# Each member of a pod has its own ports. Kubernetes always admits the probes of the kubelet.
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ include "ringfort.name" . }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
spec:
  podSelector:
    matchLabels: {{- include "ringfort.nodeLabels" . | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels: {{- include "ringfort.nodeLabels" . | nindent 14 }}
      ports:
        - {protocol: TCP, port: 8379, endPort: {{ add 8379 $more }}}
        - {protocol: UDP, port: 8379, endPort: {{ add 8379 $more }}}
    # The jobs of the release and the nodes that join are clients too.
    - from:
        - podSelector:
            matchLabels: {{- include "ringfort.releaseLabels" . | nindent 14 }}
        {{- range $policy.clients }}
        - {{ toJson . }}
        {{- end }}
      ports: {{ toJson $clientPorts }}
    {{- with $policy.http }} {{- /* A rule with an empty list would admit everyone. */}}
    - from: {{ toJson . }}
      ports: [{port: 9379, endPort: {{ add 9379 $more }}}]
    {{- end }}
{{- end }}
