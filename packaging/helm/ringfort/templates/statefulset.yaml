{{- $name := include "ringfort.name" . }}
{{- $domain := include "ringfort.domain" . }}
{{- $scheme := include "ringfort.https" . | empty | ternary "HTTP" "HTTPS" }}
{{- $selector := dict "matchLabels" (include "ringfort.nodeLabels" . | fromYaml) }}
{{- $any := .Values.ipv6 | ternary "[::]" "0.0.0.0" }}
{{- $ownPort := gt (int .Values.instances) 1 | ternary 6380 6379 }}
# There is one StatefulSet for all zones, so that an update stops one node at a time, and halts at one that fails.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ .Values.replicas }}
  podManagementPolicy: Parallel # No node is ready alone. Updates still replace one pod at a time.
  selector: {{ toJson $selector }}
  template:
    metadata:
      labels: {{ merge (dict) $selector.matchLabels .Values.podLabels | toJson }}
      {{- with .Values.podAnnotations }}
      annotations: {{ toJson . }}
      {{- end }}
    spec:
      {{- include "ringfort.pod" . | nindent 6 }}
      {{- with .Values.priorityClassName }}
      priorityClassName: {{ . }}
      {{- end }}
      terminationGracePeriodSeconds: {{ add .Values.restartWaitSeconds .Values.shutdownDelaySeconds 30 }}
      {{- $apart := dict "topologyKey" "kubernetes.io/hostname" "labelSelector" $selector }}
      {{- if eq .Values.antiAffinity "required" }}
      affinity:
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution: [{{ toJson $apart }}]
      {{- else if eq .Values.antiAffinity "preferred" }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution: [{weight: 100, podAffinityTerm: {{ toJson $apart }}}]
      {{- end }}
      {{- if or .Values.zones.enabled .Values.topologySpreadConstraints }}
      topologySpreadConstraints:
        {{- if .Values.zones.enabled }}
        - {topologyKey: topology.kubernetes.io/zone, maxSkew: 1, whenUnsatisfiable: DoNotSchedule, labelSelector: {{ toJson $selector }}}
        {{- end }}
        {{- range .Values.topologySpreadConstraints }}
        - {{ merge (dict) . (dict "labelSelector" $selector) | toJson }}
        {{- end }}
      {{- end }}
      containers:
        - name: ringfort
          {{- include "ringfort.container" . | nindent 10 }}
          args:
            - server
            {{- range $key, $value := include "ringfort.config" . | fromJson }}
            - {{ printf "--%s=%v" $key $value | quote }}
            {{- end }}
          env:
            - name: RINGFORT_NODE_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            {{- if .Values.zones.enabled }}
            - name: RINGFORT_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['{{ .Values.zones.podLabel | default "topology.kubernetes.io/zone" }}']"}}
            {{- end }}
            # An empty node joins the cluster that it finds. If there is none, the first pods create it together.
            - {name: RINGFORT_JOIN, value: "{{ $name }}:6379,{{ $name }}-0.{{ $name }}-nodes:{{ $ownPort }},{{ $name }}-1.{{ $name }}-nodes:{{ $ownPort }}"}
            - name: RINGFORT_INITIAL_MEMBERS
              valueFrom: {configMapKeyRef: {name: {{ $name }}, key: initial-members}}
            # A node that has left stays out while its pod exists. The next pod with its volume joins as a new node.
            - name: RINGFORT_REJOIN_ID
              valueFrom: {fieldRef: {fieldPath: metadata.uid}}
            - {name: RINGFORT_INSTANCES, value: "{{ .Values.instances }}"}
            - {name: RINGFORT_DATA_DIR, value: /var/lib/ringfort/data}
            - {name: RINGFORT_CLIENT_LISTEN, value: "{{ $any }}:6379"}
            - {name: RINGFORT_CLUSTER_LISTEN, value: "{{ $any }}:7379"}
            - {name: RINGFORT_PEER_LISTEN, value: "{{ $any }}:8379"}
            - {name: RINGFORT_HTTP_LISTEN, value: "{{ $any }}:9379"}
            - {name: RINGFORT_ADVERTISE_CLIENT, value: "$(RINGFORT_NODE_NAME).{{ $domain }}:6379"}
            - {name: RINGFORT_ADVERTISE_CLUSTER, value: "$(RINGFORT_NODE_NAME).{{ $domain }}:7379"}
            - {name: RINGFORT_ADVERTISE_PEER, value: "$(RINGFORT_NODE_NAME).{{ $domain }}:8379"}
            - {name: RINGFORT_ALLOW_OPEN, value: http}
            {{- with .Values.shutdownDelaySeconds }}
            - {name: RINGFORT_SHUTDOWN_DELAY_MS, value: "{{ mul . 1000 }}"}
            {{- end }}
            - {name: RINGFORT_SECRET_FILE, value: /etc/ringfort/secrets/secret}
            - {name: RINGFORT_REQUIREPASS_FILE, value: /etc/ringfort/secrets/password}
            {{- if include "ringfort.hasBackupUser" . }}
            - {name: RINGFORT_USERS_FILE, value: /etc/ringfort/backup-user/users}
            {{- end }}
            {{- if .Values.tls.secretName }}
            - {name: RINGFORT_TLS_CERT_FILE, value: /etc/ringfort/tls/tls.crt}
            - {name: RINGFORT_TLS_KEY_FILE, value: /etc/ringfort/tls/tls.key}
            {{- if .Values.tls.authClients }}
            - {name: RINGFORT_TLS_CA_CERT_FILE, value: /etc/ringfort/tls/{{ .Values.tls.caKey }}}
            {{- else }}
            - {name: RINGFORT_TLS_HTTP, value: "yes"}
            {{- end }}
            {{- end }}
            - {name: RINGFORT_PASSWORD_FILE, value: /etc/ringfort/secrets/password} # For subcommands.
            {{- include "ringfort.tlsEnv" . | nindent 12 }}
          ports:
            - {name: redis, containerPort: 6379}
            - {name: redis-cluster, containerPort: 7379}
            - {name: peer, containerPort: 8379}
            {{- range until (int .Values.instances) }}
            - {name: http{{ if . }}-{{ . }}{{ end }}, containerPort: {{ add 9379 . }}}
            {{- end }}
          # A node answers no probe while it opens its store or waits to be admitted. This allows an hour for that.
          startupProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /healthz, port: http, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: {{ add .Values.shutdownDelaySeconds 30 }} # A node that hangs must not wait for preStop.
          # A new pod passes once all its members have caught up, which paces an update. It then stays in the Service when other pods fail.
          readinessProbe:
            httpGet: {path: /readyz, port: http, scheme: {{ $scheme }}}
            periodSeconds: 2
            timeoutSeconds: 2
          # An update can delete a pod while another one is down. The node then keeps running until the other replicas can serve without it.
          lifecycle:
            preStop:
              exec:
                command: [ringfort, status, --check, restart, --wait, "{{ int .Values.restartWaitSeconds }}"]
          resources: {{ toJson .Values.resources }}
          volumeMounts:
            - {name: data, mountPath: /var/lib/ringfort}
            - {name: secrets, mountPath: /etc/ringfort/secrets, readOnly: true}
            {{- if include "ringfort.hasBackupUser" . }}
            - {name: backup-user, mountPath: /etc/ringfort/backup-user, readOnly: true}
            {{- end }}
            {{- include "ringfort.tlsMount" . | nindent 12 }}
            {{- range .Values.extraVolumeMounts }}
            - {{ toJson . }}
            {{- end }}
      volumes:
        - {name: secrets, secret: {secretName: {{ include "ringfort.secret" . }}, defaultMode: 0440}}
        {{- if include "ringfort.hasBackupUser" . }}
        - {name: backup-user, secret: {secretName: {{ include "ringfort.backupSecret" . }}, defaultMode: 0440}}
        {{- end }}
        {{- include "ringfort.tlsVolume" . | nindent 8 }}
        {{- range .Values.extraVolumes }}
        - {{ toJson . }}
        {{- end }}
  # No volume is ever deleted automatically. Otherwise `kubectl scale --replicas 0` would delete all data.
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
