apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "chronik.labels" . }}
spec:
  selector: {{ include "chronik.labels" . }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    {{- if .Values.schemaRegistry.enabled }}
    - {name: registry, port: 8081, targetPort: registry}
    {{- end }}
---
# Gives each node a name of its own: {{ .Release.Name }}-1.{{ .Release.Name }}-nodes.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-nodes
  labels: {{ include "chronik.labels" . }}
spec:
  clusterIP: None
  # The nodes must find each other before they are ready.
  publishNotReadyAddresses: true
  selector: {{ include "chronik.labels" . }}
  ports:
    - {name: kafka, port: 9092, targetPort: kafka}
    - {name: raft, port: 9192, targetPort: raft}
    - {name: admin, port: 9292, targetPort: admin}
{{- $outside := .Values.outside }}
{{- range $i, $address := $outside.addresses }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $.Release.Name }}-{{ add1 $i }}-outside
  labels: {{ include "chronik.labels" $ }}
  {{- with merge dict (.annotations | default dict) ($outside.annotations | default dict) }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  type: {{ $outside.type }}
  {{- with $outside.sourceRanges }}
  loadBalancerSourceRanges: {{ toJson . }}
  {{- end }}
  # A node can lead partitions before all its replicas have caught up.
  publishNotReadyAddresses: true
  selector: {statefulset.kubernetes.io/pod-name: {{ $.Release.Name }}-{{ add1 $i }}}
  ports:
    - name: outside
      port: {{ .port }}
      targetPort: outside
      {{- if eq $outside.type "NodePort" }}
      nodePort: {{ .port }}
      {{- end }}
{{- end }}
