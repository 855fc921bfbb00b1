# A cluster of three or more nodes. Create the Secret `ringfort` first; see ../README.md.
---
# The stable host name of each node. Nodes must find each other before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: ringfort-nodes
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: ringfort}
  ports:
    - {name: peer, port: 8379}
    - {name: gossip, port: 8379, protocol: UDP}
    - {name: http, port: 9379}
---
# The address for applications. It leads only to the nodes that accept traffic.
apiVersion: v1
kind: Service
metadata:
  name: ringfort
spec:
  selector: {app.kubernetes.io/name: ringfort}
  ports:
    - {name: redis, port: 6379}
    - {name: redis-cluster, port: 7379}
---
# With three replicas, two unavailable nodes can leave a partition without a quorum, whatever the size of the cluster.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: ringfort
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: ringfort}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: ringfort
spec:
  serviceName: ringfort-nodes
  replicas: 3
  podManagementPolicy: Parallel # No node is ready alone. Updates still replace one pod at a time.
  selector:
    matchLabels: {app.kubernetes.io/name: ringfort}
  template:
    metadata:
      labels: {app.kubernetes.io/name: ringfort}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: 330 # The wait of preStop, and 30 s to stop.
      securityContext:
        runAsNonRoot: true
        runAsUser: 10001
        runAsGroup: 10001
        fsGroup: 10001
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        podAntiAffinity:
          # One node per machine. Remove this rule to try the manifest on a single machine.
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: ringfort}
      containers:
        - name: ringfort
          image: ringfort:2.0.0-dev # Push the image to your registry, and put its name here.
          env:
            - name: POD
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
          command: [sh, -ec]
          args:
            # Pods 0 to 2 create the cluster, and further pods join it.
            - |
              domain=ringfort-nodes.$NAMESPACE.svc
              members= contacts=
              for name in ringfort-0 ringfort-1 ringfort-2; do
                  members=$members,$name@$name.$domain:8379
                  contacts=$contacts,$name.$domain:6379
              done
              case $POD in
                  ringfort-[012]) set -- --initial-members "${members#,}" ;;
                  *) set -- --join "${contacts#,}" ;;
              esac
              exec ringfort server "$@" --data-dir /var/lib/ringfort/data --node-name $POD \
                  --client-listen 0.0.0.0:6379 --advertise-client $POD.$domain:6379 \
                  --cluster-listen 0.0.0.0:7379 --advertise-cluster $POD.$domain:7379 \
                  --peer-listen 0.0.0.0:8379 --advertise-peer $POD.$domain:8379 \
                  --http-listen 0.0.0.0:9379 --allow-open http \
                  --secret-file /etc/ringfort/secrets/secret --requirepass-file /etc/ringfort/secrets/password
          ports:
            - {name: redis, containerPort: 6379}
            - {name: redis-cluster, containerPort: 7379}
            - {name: peer, containerPort: 8379}
            - {name: gossip, containerPort: 8379, protocol: UDP}
            - {name: http, containerPort: 9379}
          # A node answers no probe while it opens its store or waits to be admitted. This allows an hour for that.
          startupProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 2
            failureThreshold: 1800
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 30 # A node that hangs must not wait for preStop.
          # A new pod passes once it has caught up, which paces an update. It then stays in the Service when other pods fail.
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 2
            timeoutSeconds: 2
          # An update can delete a pod while another one is down. The node then keeps running until every partition has
          # all its replicas again, for at most five minutes.
          lifecycle:
            preStop:
              exec:
                command: [ringfort, status, --password-file, /etc/ringfort/secrets/password, --check, restart, --wait, "300"]
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi} # A node sizes its caches and buffers by this limit.
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /var/lib/ringfort}
            - {name: secrets, mountPath: /etc/ringfort/secrets, readOnly: true}
      volumes:
        - name: secrets
          secret: {secretName: ringfort, defaultMode: 0440}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 20Gi}
