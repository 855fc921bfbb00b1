{{- /* The rules that values.schema.json cannot express with a clear message. This file renders nothing. */}}
{{- $name := include "ringfort.name" . }}
{{- if gt (len $name) 40 }}
  {{- fail (printf "the name %s has more than 40 characters: choose a shorter name for the release" $name) }}
{{- end }}
{{- if not (regexMatch "^[a-z][-a-z0-9]*$" $name) }}
  {{- fail (printf "%s cannot be the name of a Service: choose a name for the release that begins with a letter and has no dot" $name) }}
{{- end }}
{{- if gt (len (printf "%s-1023.%s:8379" $name (include "ringfort.domain" .))) 127 }}
  {{- fail "the address of a pod would have more than 127 characters: choose a shorter release name or namespace" }}
{{- end }}
{{- if gt (mul .Values.replicas .Values.instances) 1024 }}
  {{- fail "replicas times instances must be at most 1024" }}
{{- end }}
{{- $own := list "node-name" "data-dir" "instances" "initial-members" "join" "replace" "rejoin-id" "secret-file" "requirepass"
    "requirepass-file" "client-listen" "cluster-listen" "peer-listen" "http-listen" "advertise-client" "advertise-cluster"
    "advertise-peer" "tls-cert-file" "tls-key-file" "tls-ca-cert-file" "tls-auth-clients" "tls-http" "weight" "rack" }}
{{- range $key, $_ := .Values.config }}
  {{- if has $key $own }}
    {{- fail (printf "config.%s cannot be set, because the chart determines this option: see values.yaml" $key) }}
  {{- end }}
{{- end }}
{{- /* Without a cluster, Helm knows no kinds, and the version is only its default. */}}
{{- if and .Values.zones.enabled (not .Values.zones.podLabel) (.Capabilities.APIVersions.Has "v1/Pod") (semverCompare "<1.35.0-0" .Capabilities.KubeVersion.Version) }}
  {{- fail (printf "zones.enabled needs Kubernetes 1.35, which gives each pod the zone of its machine as a label. On %s, enable the feature gate PodTopologyLabelsAdmission, and set zones.podLabel=topology.kubernetes.io/zone" .Capabilities.KubeVersion.Version) }}
{{- end }}
{{- if and .Values.tls.authClients (not (and .Values.tls.secretName .Values.tls.caKey)) }}
  {{- fail "tls.authClients needs tls.secretName and tls.caKey" }}
{{- end }}
{{- if ne (hasPrefix "/" .Values.backup.location) (ne .Values.backup.claimName "") }}
  {{- fail "backup.claimName and a backup.location below /backup must be set together" }}
{{- end }}
