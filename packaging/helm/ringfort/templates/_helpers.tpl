{{/* The name of the StatefulSet and of the Service for applications. */}}
{{- define "ringfort.name" -}}
{{ contains "ringfort" .Release.Name | ternary .Release.Name (printf "%s-ringfort" .Release.Name) }}
{{- end }}

{{/* The domain in which each pod has its host name. */}}
{{- define "ringfort.domain" -}}
{{ include "ringfort.name" . }}-nodes.{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}
{{- end }}

{{/* The host name for applications, which is also the name that the certificate must have. */}}
{{- define "ringfort.host" -}}
{{ include "ringfort.name" . }}.{{ .Release.Namespace }}.svc
{{- end }}

{{- define "ringfort.secret" -}}
{{ .Values.existingSecret | default (include "ringfort.name" .) }}
{{- end }}

{{- define "ringfort.backupSecret" -}}
{{ .Values.backup.existingSecret | default (printf "%s-backup" (include "ringfort.name" .)) }}
{{- end }}

{{/* The options of `config` as JSON, with each value as text. Helm reads YAML 1.1, in which the unquoted words n, no and off are all false. */}}
{{- define "ringfort.config" -}}
{{- $options := dict }}
{{- range $key, $value := .Values.config }}
  {{- if kindIs "bool" $value }}
    {{- $value = $value | ternary "yes" (hasSuffix "-listen" $key | ternary "off" "no") }}
  {{- else if kindIs "float64" $value }}
    {{- $value = int64 $value }}
  {{- end }}
  {{- /* The keys come in alphabetical order, so `--set config.n` overrides the n of a file. */}}
  {{- $_ := set $options (eq $key "false" | ternary "n" $key) (toString $value) }}
{{- end }}
{{- toJson $options }}
{{- end }}

{{/* The permissions that `ringfort backup` needs. */}}
{{- define "ringfort.backupRules" -}}
+rf.snapshot +rf.users +acl|list +rf.config|list +info
{{- end }}

{{/* Not empty if the nodes read the user of the backup from its Secret. */}}
{{- define "ringfort.hasBackupUser" -}}
{{ if and .Values.backup.location (not (hasKey (.Values.config | default dict) "users-file")) }}yes{{ end }}
{{- end }}

{{/* The names of all members, separated by commas. */}}
{{- define "ringfort.members" -}}
{{- $names := list }}
{{- range $pod := until (int .Values.replicas) }}
  {{- range $member := until (int $.Values.instances) }}
    {{- $names = append $names (printf "%s-%d%s" (include "ringfort.name" $) $pod (eq $member 0 | ternary "" (printf "+%d" $member))) }}
  {{- end }}
{{- end }}
{{- join "," $names }}
{{- end }}

{{/* Not empty if the HTTP port has TLS. It has none if clients need certificates, because the kubelet has none. */}}
{{- define "ringfort.https" -}}
{{ if and .Values.tls.secretName (not .Values.tls.authClients) }}yes{{ end }}
{{- end }}

{{- define "ringfort.releaseLabels" -}}
app.kubernetes.io/name: ringfort
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "ringfort.labels" -}}
{{ include "ringfort.releaseLabels" . }}
app.kubernetes.io/managed-by: {{ .Release.Service }}
{{- end }}

{{/* The labels that select the nodes, and not the pods of jobs. */}}
{{- define "ringfort.nodeLabels" -}}
{{ include "ringfort.releaseLabels" . }}
app.kubernetes.io/component: node
{{- end }}

{{/* The fields that all pods have. */}}
{{- define "ringfort.pod" -}}
automountServiceAccountToken: false
enableServiceLinks: false
securityContext: {{ toJson .Values.podSecurityContext }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ . }}
  {{- end }}
{{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{ toJson . }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{ toJson . }}
{{- end }}
{{- end }}

{{/* The fields that all containers have. */}}
{{- define "ringfort.container" -}}
image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}"
imagePullPolicy: {{ .Values.image.pullPolicy }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{/* The variables with which a job logs in as the administrator. */}}
{{- define "ringfort.clientEnv" -}}
- name: RINGFORT_PASSWORD
  valueFrom:
    secretKeyRef: {name: {{ include "ringfort.secret" . }}, key: password, optional: true}
{{ include "ringfort.tlsEnv" . }}
{{- end }}

{{/* The variables with which a subcommand or a joining node uses TLS, the mount that they need, and its volume. */}}
{{- define "ringfort.tlsEnv" -}}
{{- if .Values.tls.secretName -}}
- {name: RINGFORT_SNI, value: {{ include "ringfort.host" . }}}
{{- with .Values.tls.caKey }}
- {name: RINGFORT_CACERT, value: /etc/ringfort/tls/{{ . }}}
{{- end }}
{{- if .Values.tls.authClients }}
- {name: RINGFORT_CERT, value: /etc/ringfort/tls/tls.crt}
- {name: RINGFORT_KEY, value: /etc/ringfort/tls/tls.key}
{{- end }}
{{- end }}
{{- end }}

{{- define "ringfort.tlsMount" -}}
{{ if .Values.tls.secretName }}- {name: tls, mountPath: /etc/ringfort/tls, readOnly: true}{{ end }}
{{- end }}

{{- define "ringfort.tlsVolume" -}}
{{ with .Values.tls.secretName }}- {name: tls, secret: {secretName: {{ . }}, defaultMode: 0440}}{{ end }}
{{- end }}
