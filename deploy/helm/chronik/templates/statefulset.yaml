{{- $name := .Release.Name }}
{{- $v := .Values }}
{{- $tls := include "chronik.tlsSecret" . }}
{{- $racks := and $v.zones.enabled $v.zones.asRacks }}
{{- /* With --reuse-values, the values of an earlier chart lack this. */}}
{{- $recover := $v.recover | default dict }}
{{- $stopWait := int (include "chronik.stopWait" .) }}
{{- $files := include "chronik.files" . | fromYaml }}
{{- $settings := include "chronik.settings" (list "" $v.settings) | fromYamlArray -}}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{ include "chronik.labels" . }}
spec:
  serviceName: {{ $name }}-nodes
  replicas: {{ $v.replicas }}
  # The number of a pod is the id of its node, and ids begin at 1.
  ordinals: {start: 1}
  # A new cluster needs all its nodes at once. A rolling restart waits for each node that it has restarted, but may stop
  # a pod beside another that is down. So change nothing while a pod is not ready, unless the type is OnDelete.
  podManagementPolicy: Parallel
  updateStrategy: {type: {{ $v.updateStrategy | default "RollingUpdate" }}}
  {{- with int (include "chronik.minReadySeconds" .) }}
  minReadySeconds: {{ . }}
  {{- end }}
  selector:
    matchLabels: {{ include "chronik.labels" . }}
  template:
    metadata:
      labels:
        app.kubernetes.io/name: {{ $name }}
        {{- with $v.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- $annotations := deepCopy ($v.podAnnotations | default dict) }}
      {{- if not (or $v.monitoring.serviceMonitor $v.logins.secret) }}
      {{- $annotations = merge $annotations (dict "prometheus.io/scrape" "true" "prometheus.io/port" "9292") }}
      {{- end }}
      {{- /* A pod keeps its annotations. New values in a ConfigMap would reach a node whose environment is the old one. */}}
      {{- range $file, $content := $files }}
      {{- $_ := set $annotations (print "chronik/" $file) $content }}
      {{- end }}
      {{- with $annotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      # The wait of preStop, and a minute in which the node hands over its leaderships.
      terminationGracePeriodSeconds: {{ add $stopWait 60 }}
      automountServiceAccountToken: false
      {{- if or $v.serviceAccount.name $v.serviceAccount.annotations }}
      serviceAccountName: {{ $v.serviceAccount.name | default $name | quote }}
      {{- end }}
      # Else Kubernetes would set environment variables such as CHRONIK_PORT, which are no settings.
      enableServiceLinks: false
      {{- include "chronik.podSecurity" . | nindent 6 }}
      {{- if $v.oneNodePerMachine }}
      affinity:
        # Two nodes on one machine would fail together. To try Chronik on a single machine, remove this.
        podAntiAffinity:
          requiredDuringSchedulingIgnoredDuringExecution:
            - topologyKey: kubernetes.io/hostname
              labelSelector:
                matchLabels: {{ include "chronik.labels" . }}
      {{- end }}
      {{- if $v.zones.enabled }}
      topologySpreadConstraints:
        - topologyKey: topology.kubernetes.io/zone
          maxSkew: 1
          minDomains: {{ $v.zones.atLeast }}
          whenUnsatisfiable: DoNotSchedule
          labelSelector:
            matchLabels: {{ include "chronik.labels" . }}
      {{- end }}
      {{- with include "chronik.scheduling" . }}{{ . | trim | nindent 6 }}{{ end }}
      {{- if or $v.stoppedNodes $recover.node $v.restore.cluster }}
      initContainers:
      {{- end }}
      {{- with $v.stoppedNodes }}
        - name: stopped
          args: [stay-stopped{{ range . }}, "{{ int . }}"{{ end }}]
          {{- include "chronik.container" $ | nindent 10 }}
      {{- end }}
      {{- if $recover.node }}
        - name: recover
          args: [cluster, recover, --survivor={{ int $recover.node }}, --cluster={{ $recover.cluster }}{{ if $recover.staging }}, --staging{{ end }}{{ if $recover.acceptLoss }}, --accept-loss{{ end }}]
          {{- include "chronik.container" . | nindent 10 }}
            # Any node may still have the cluster, so the recovery asks all.
            - name: CHRONIK_CLUSTER_PEERS
              value: {{ include "chronik.peers" (list $name $v.replicas) }}
      {{- end }}
      {{- if $v.restore.cluster }}
        - name: restore
          args:
            - backup
            - restore
            - --if-empty
            - --data-dir=/data
            - --node-id=$(CHRONIK_NODE_ID)
            - {{ print "--from=" ($v.restore.from | default $v.objectStore.url) | quote }}
            - --cluster={{ $v.restore.cluster }}
            {{- with $v.restore.at }}
            - --at={{ . }}
            {{- end }}
            {{- if $v.restore.newest }}
            - --newest
            {{- end }}
            {{- if $v.restore.allowOlder }}
            - --allow-older
            {{- end }}
            {{- if $v.restore.acceptLoss }}
            - --accept-loss
            {{- end }}
            {{- if $v.restore.again }}
            - --again
            {{- end }}
          {{- include "chronik.container" . | nindent 10 }}
            # Any node may still have the cluster, so the restore asks all.
            - name: CHRONIK_CLUSTER_PEERS
              value: {{ include "chronik.peers" (list $name $v.replicas) }}
      {{- end }}
      containers:
        - name: chronik
          {{- if or $racks $v.outside.addresses $settings }}
          args:
            - start
            {{- if $racks }}
            - --require-rack
            {{- end }}
            {{- if $v.outside.addresses }}
            - --config=/etc/chronik/node-$(CHRONIK_NODE_ID).toml
            {{- end }}
            {{- range $settings }}
            - {{ print "--set=" . | quote }}
            {{- end }}
          {{- end }}
          {{- include "chronik.container" . | nindent 10 }}
            {{- /* With the survivor among their peers, empty nodes cannot found a new cluster. */}}
            - name: CHRONIK_CLUSTER_PEERS
              value: {{ include "chronik.peers" (list $name (max (min 3 $v.replicas) ($recover.node | default 0))) }}
            {{- if $racks }}
            - name: CHRONIK_NODE_RACK
              valueFrom: {fieldRef: {fieldPath: "metadata.labels['topology.kubernetes.io/zone']"}}
            {{- end }}
            {{- if $tls }}
            - {name: CHRONIK_TLS_CERT, value: /etc/chronik/tls.crt}
            - {name: CHRONIK_TLS_KEY, value: /etc/chronik/tls.key}
            - {name: CHRONIK_TLS_CA, value: /etc/chronik/ca.crt}
            - {name: CHRONIK_RAFT_TLS, value: {{ include "chronik.raftTLS" . }}}
            - {name: CHRONIK_RAFT_NAMES, value: "*.{{ $name }}-nodes.$(POD_NAMESPACE).svc"}
            - name: CHRONIK_KAFKA_SECURITY
              value: {{ if $v.tls.keepPlaintext }}plaintext+{{ end }}{{ include "chronik.security" . }}
            # These two are for commands in the pod.
            - {name: CHRONIK_CLIENT, value: /etc/chronik/client.properties}
            - {name: CHRONIK_BOOTSTRAP, value: $(CHRONIK_KAFKA_ADVERTISED)}
            {{- end }}
            {{- if $v.logins.secret }}
            - {name: CHRONIK_AUTH_FIRST_USER, value: /etc/chronik/first-user}
            - {name: CHRONIK_ADMIN_SECURITY, value: {{ ternary "open" "users" $v.tls.keepPlaintext }}}
            {{- end }}
            {{- with $v.objectStore.url }}
            - {name: CHRONIK_OBJECT_STORE_URL, value: {{ quote . }}}
            {{- end }}
            {{- if $v.schemaRegistry.enabled }}
            - {name: CHRONIK_REGISTRY_LISTEN, value: "0.0.0.0:8081"}
            - name: CHRONIK_REGISTRY
              value: http{{ if $tls }}s{{ end }}://$(POD_NAME).{{ $name }}-nodes.$(POD_NAMESPACE).svc:8081
            {{- end }}
          ports:
            - {name: kafka, containerPort: 9092}
            - {name: raft, containerPort: 9192}
            - {name: admin, containerPort: 9292}
            {{- if $v.outside.addresses }}
            - {name: outside, containerPort: 9094}
            {{- end }}
            {{- if $v.schemaRegistry.enabled }}
            - {name: registry, containerPort: 8081}
            {{- end }}
          {{- if $stopWait }}
          # This delays a stop while partitions cannot spare the node, also for 30 s after the start of another one.
          # Kubernetes stops the pod however it ends.
          lifecycle:
            preStop:
              exec:
                command: [/chronik, cluster, may-stop, --stopping, --allow-fragile, --wait={{ $stopWait }}s]
          {{- end }}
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
      {{- if or $tls $v.outside.addresses $v.volumes }}
      volumes:
        {{- if or $tls $v.outside.addresses }}
        # Kubernetes renews the secrets while the pod runs. If a key is missing, the pod does not start.
        - name: config
          projected:
            defaultMode: 288 # 0440
            sources:
              {{- with $files }}
              - downwardAPI:
                  items:
                    {{- range $file, $_ := . }}
                    - {path: {{ $file }}, fieldRef: {fieldPath: "metadata.annotations['chronik/{{ $file }}']"}}
                    {{- end }}
              {{- end }}
              {{- with $tls }}
              - secret:
                  name: {{ quote . }}
                  items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
              {{- end }}
              {{- with $v.logins.secret }}
              - secret:
                  name: {{ quote . }}
                  items: [{key: first-user, path: first-user}, {key: client.properties, path: client.properties}]
              {{- end }}
        {{- end }}
        {{- with $v.volumes }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- end }}
  volumeClaimTemplates:
    - metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $v.storage.class }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ $v.storage.size }}
