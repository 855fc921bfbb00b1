# With three replicas, two unavailable nodes can leave a partition without a quorum, whatever the size of the cluster.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ include "ringfort.name" . }}
  labels: {{- include "ringfort.labels" . | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "ringfort.nodeLabels" . | nindent 6 }}
