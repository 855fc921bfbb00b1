# The address for applications. It leads only to the nodes that accept traffic.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringfort.name" . }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  type: {{ .Values.service.type }}
  selector: {{- include "ringfort.nodeLabels" . | nindent 4 }}
  ports:
    - {name: redis, port: 6379}
    - {name: redis-cluster, port: 7379}
---
# The stable host name of each node. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: {{ include "ringfort.name" . }}-nodes
  labels: {{- include "ringfort.labels" . | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "ringfort.nodeLabels" . | nindent 4 }}
  ports:
    - {name: peer, port: 8379}
    - {name: http, port: 9379}
