# A Chronik cluster of three nodes on Kubernetes 1.28 or later. See docs/operate/kubernetes.md.
# 'make chart WHAT=write' makes this file from the Helm chart in deploy/helm/chronik.
#
#   kubectl apply -f kubernetes.yaml
#   kubectl exec chronik-1 -- /chronik cluster init    # only for a new cluster, once the pod runs
#   kubectl rollout status statefulset/chronik
#
# Clients in the cluster connect to chronik:9092. 'make release' builds the image: push it to your registry, and write its
# name below. The storage class is the default of your cluster: local SSDs are best.
#
# For more nodes, raise replicas, and run 'chronik cluster rebalance'. Leave CHRONIK_CLUSTER_PEERS as it is. Before you
# lower replicas, remove the node with the highest number: chronik cluster decommission 5.
---
# Two of three nodes are a majority, so Kubernetes may evict only one at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: chronik
  labels: {app.kubernetes.io/name: chronik}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {app.kubernetes.io/name: chronik}
---
apiVersion: v1
kind: Service
metadata:
  name: chronik
  labels: {app.kubernetes.io/name: chronik}
spec:
  selector: {app.kubernetes.io/name: chronik}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
---
# Gives each node a name of its own: chronik-1.chronik-nodes.
apiVersion: v1
kind: Service
metadata:
  name: chronik-nodes
  labels: {app.kubernetes.io/name: chronik}
spec:
  clusterIP: None
  # The nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {app.kubernetes.io/name: chronik}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: raft, port: 9192, targetPort: raft}
    - {name: admin, port: 9292, targetPort: admin}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: chronik
  labels: {app.kubernetes.io/name: chronik}
spec:
  serviceName: chronik-nodes
  replicas: 3
  # The number of a pod is the id of its node, and ids begin at 1.
  ordinals: {start: 1}
  # A new cluster needs all its nodes at once. A rolling restart waits for each node that it has restarted, but may stop
  # a pod beside another that is down. So change nothing while a pod is not ready, unless the type is OnDelete.
  podManagementPolicy: Parallel
  updateStrategy: {type: RollingUpdate}
  selector:
    matchLabels: {app.kubernetes.io/name: chronik}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: chronik
      annotations:
        prometheus.io/port: "9292"
        prometheus.io/scrape: "true"
    spec:
      # The wait of preStop, and a minute in which the node hands over its leaderships.
      terminationGracePeriodSeconds: 240
      automountServiceAccountToken: false
      # Else Kubernetes would set environment variables such as CHRONIK_PORT, which are no settings.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 65532
        runAsGroup: 65532
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile: {type: RuntimeDefault}
      affinity:
        # Two nodes on one machine would fail together. To try Chronik on a single machine, remove this.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {app.kubernetes.io/name: chronik}
      containers:
        - name: chronik
          image: chronik:0.11.0
          resources:
            requests: {cpu: "1", memory: 2Gi}
            limits: {memory: 2Gi}
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities: {drop: [ALL]}
          volumeMounts:
            - {name: data, mountPath: /data}
          env:
            - name: POD_NAME
              valueFrom: {fieldRef: {fieldPath: metadata.name}}
            - name: POD_NAMESPACE
              valueFrom: {fieldRef: {fieldPath: metadata.namespace}}
            - name: POD_IP
              valueFrom: {fieldRef: {fieldPath: status.podIP}}
            - name: CHRONIK_NODE_ID
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['apps.kubernetes.io/pod-index']"}}
            - name: CHRONIK_CLUSTER_NAME
              value: $(POD_NAMESPACE)/chronik
            - name: CHRONIK_KAFKA_ADVERTISED
              value: $(POD_NAME).chronik-nodes.$(POD_NAMESPACE).svc:9092
            - name: CHRONIK_ADMIN_ADVERTISED
              value: $(POD_NAME).chronik-nodes.$(POD_NAMESPACE).svc:9292
            # Later nodes are not in the list of peers. The others reach them at this address.
            - name: CHRONIK_RAFT_LISTEN
              value: "[$(POD_IP)]:9192"
            # Go's garbage collector works more when the memory comes near this value, which is 90 % of the limit.
            - {name: GOMEMLIMIT, value: 1843MiB}
            - name: CHRONIK_CLUSTER_PEERS
              value: 1@chronik-1.chronik-nodes:9192,2@chronik-2.chronik-nodes:9192,3@chronik-3.chronik-nodes:9192
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: raft, containerPort: 9192}
            - {name: admin, containerPort: 9292}
          # This delays a stop while partitions cannot spare the node, also for 30 s after the start of another one.
          # Kubernetes stops the pod however it ends.
          lifecycle:
            preStop:
              exec:
                command: [/chronik, cluster, may-stop, --stopping, --allow-fragile, --wait=180s]
          # A restart cannot help a node that waits for others, so only a process that does not answer is restarted.
          # The first answer comes after the node has read its log.
          startupProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 2
            failureThreshold: 900
          livenessProbe:
            httpGet: {path: /healthz, port: admin}
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
            terminationGracePeriodSeconds: 60
          # A restarted node is ready when its replicas have caught up, and its advertised addresses lead to it.
          # Until then the rolling restart waits.
          readinessProbe:
            httpGet: {path: "/readyz?replicas=caught-up", port: admin}
            periodSeconds: 2
            timeoutSeconds: 5
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests:
            storage: 100Gi
