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
{{- $members := mul .Values.replicas .Values.instances }}
{{- if and .Values.scaleDown.to (ne (int64 .Values.scaleDown.to) $members) }}
  {{- fail (printf "scaleDown.to is %d, but replicas times instances is %d. If it remains from an earlier upgrade, delete it from your values, where it could remove members later. Only with --reuse-values, add `--set scaleDown.to=0` instead" (int64 .Values.scaleDown.to) $members) }}
{{- end }}
{{- /* The job in scale-down.yaml refuses this too, but its reason is only in its log, and it needs the cluster to see all pods. */}}
{{- $running := lookup "apps/v1" "StatefulSet" .Release.Namespace $name | dig "spec" "replicas" 0 | int }}
{{- if and (gt $running (int .Values.replicas)) (not .Values.scaleDown.to) }}
  {{- fail (printf "%s has %d pods, but replicas is %d, so nothing was changed. To keep them, put `replicas: %d` into your values. To remove members, add `--set scaleDown.to=%d`" $name $running (int .Values.replicas) $running $members) }}
{{- end }}
{{- $own := list "node-name" "data-dir" "instances" "initial-members" "join" "replace" "rejoin-id" "secret-file" "requirepass"
    "requirepass-file" "client-listen" "cluster-listen" "peer-listen" "http-listen" "advertise-client" "advertise-cluster"
    "advertise-peer" "tls-cert-file" "tls-key-file" "tls-ca-cert-file" "tls-auth-clients" "tls-http" "weight" "rack"
    "shutdown-delay-ms" }}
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
{{- $policy := .Values.networkPolicy | default dict }}
{{- if and $policy.enabled .Values.monitoring.podMonitor (not $policy.http) }}
  {{- fail "the NetworkPolicy would keep Prometheus out: select its pods in `networkPolicy.http`" }}
{{- end }}
{{- if and .Values.backup.location (not .Values.backup.existingSecret) }}
  {{- if hasKey (.Values.config | default dict) "users-file" }}
    {{- fail (printf "the chart cannot add the user of the backup to config.users-file. Add the line `user NAME on >PASSWORD %s` to that file, and set `backup.existingSecret` to a Secret with the keys username and password" (include "ringfort.backupRules" .)) }}
  {{- end }}
  {{- /* A tool that only renders the chart sees no Secret. It would generate a password each time, which the nodes do not know. */}}
  {{- if and .Values.existingSecret (not (lookup "v1" "Secret" .Release.Namespace .Values.existingSecret)) }}
    {{- fail (printf "the Secret %s is not visible, so the chart could not keep a generated password for the backup either. Set `backup.existingSecret` to a Secret with the keys username, password and users, the last with the line `user NAME on >PASSWORD %s`" .Values.existingSecret (include "ringfort.backupRules" .)) }}
  {{- end }}
{{- end }}
