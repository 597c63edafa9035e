{{/* The labels of all objects, and the selector of the pods. Kubernetes cannot change a selector. */}}
{{- define "chronik.labels" -}}
{app.kubernetes.io/name: {{ .Release.Name }}}
{{- end }}

{{/* The secret with the certificate. It is empty without TLS. */}}
{{- define "chronik.tlsSecret" -}}
{{ if .Values.tls.issuer.name }}{{ .Release.Name }}-tls{{ else }}{{ .Values.tls.secret }}{{ end }}
{{- end }}

{{/* The setting raft.tls. */}}
{{- define "chronik.raftTLS" -}}
{{ if not (include "chronik.tlsSecret" .) }}off{{ else if .Values.tls.keepPlaintext }}optional{{ else }}required{{ end }}
{{- end }}

{{/* What the listeners for Kafka clients ask for. */}}
{{- define "chronik.security" -}}
{{ if .Values.logins.secret }}sasl_ssl{{ else if include "chronik.tlsSecret" . }}ssl{{ else }}plaintext{{ end }}
{{- end }}

{{/* The files in /etc/chronik that follow from the values, as a map from their names to their content. */}}
{{- define "chronik.files" -}}
{{- if and (include "chronik.tlsSecret" .) (not .Values.logins.secret) }}
client.properties: "security.protocol=SSL\nssl.ca.location=/etc/chronik/ca.crt\n"
{{- end }}
{{- range $i, $address := .Values.outside.addresses }}
node-{{ add1 $i }}.toml: "kafka.listeners = \"outside={{ include "chronik.security" $ }}://0.0.0.0:9094?advertised={{ .host }}:{{ .port }}\"\n"
{{- end }}
{{- end }}

{{/* For a list of the chart's context and a node id: since when its pod is ready, unless it is being deleted. */}}
{{- define "chronik.ready" -}}
{{- $release := (first .).Release }}
{{- $pod := lookup "v1" "Pod" $release.Namespace (print $release.Name "-" (last .)) }}
{{- range dig "status" "conditions" list $pod }}
{{- if and (eq .type "Ready") (eq .status "True") (not $pod.metadata.deletionTimestamp) }}
{{- toDate "2006-01-02T15:04:05Z07:00" (toString .lastTransitionTime) | unixEpoch }}
{{- end }}
{{- end }}
{{- end }}

{{/* The value stopWaitSeconds. With --reuse-values, the values of an earlier chart lack it. */}}
{{- define "chronik.stopWait" -}}
{{ ternary (int .Values.stopWaitSeconds) 180 (hasKey .Values "stopWaitSeconds") }}
{{- end }}

{{/*
DNS caches lead clients to the former address of a pod for up to 30 s. The hook of the next pod waits for that.
minReadySeconds is only the fallback: Kubernetes 1.33 ignores it, and 1.37 deletes all younger pods at once.
*/}}
{{- define "chronik.minReadySeconds" -}}
{{- ternary 30 0 (lt (int (include "chronik.stopWait" .)) 30) }}
{{- end }}

{{/* The memory of a node in MiB. */}}
{{- define "chronik.mebibytes" -}}
{{ mul (regexFind "[0-9]+" .Values.memory) (ternary 1024 1 (hasSuffix "Gi" .Values.memory)) }}
{{- end }}

{{/* The setting cluster.peers, for a list of the release's name and the number of nodes. */}}
{{- define "chronik.peers" -}}
{{- $name := first . }}
{{- range $i := until (int (last .)) }}
{{- if $i }},{{ end }}{{ add1 $i }}@{{ $name }}-{{ add1 $i }}.{{ $name }}-nodes:9192
{{- end }}
{{- end }}

{{/* A list of name=value, for a list of a prefix and a map. Nested maps give names with dots. */}}
{{- define "chronik.settings" -}}
{{- $prefix := first . }}
{{- range $key, $value := last . }}
{{- if kindIs "map" $value }}
{{- include "chronik.settings" (list (print $prefix $key ".") $value) }}
{{- else if kindIs "slice" $value }}
- {{ print $prefix $key "=" (join "," $value) | quote }}
{{- else if kindIs "string" $value }}
- {{ print $prefix $key "=" $value | quote }}
{{- else if not (kindIs "invalid" $value) }}
- {{ print $prefix $key "=" (toJson $value) | quote }}
{{- end }}
{{- end }}
{{- end }}

{{/*
"true" if this run of Helm founds the cluster: it installs the release, and Kubernetes has nothing of an earlier one.
'helm template' counts as an installation, but its lookups have no result, not even an empty list.
*/}}
{{- define "chronik.founds" -}}
{{- $v := .Values }}
{{- $hasOtherWay := or $v.restore.cluster ($v.recover | default dict).node
  (regexMatch `(?m)^- "node\.require_format=[^"]` (include "chronik.settings" (list "" $v.settings)))
  (regexMatch `^v?0\.([0-9]|10)([^0-9]|$)` (toString $v.image.tag)) }}
{{- if and .Release.IsInstall (not $hasOtherWay) }}
{{- $claims := lookup "v1" "PersistentVolumeClaim" .Release.Namespace "" }}
{{- $isNew := and (hasKey $claims "items") (not (lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name)) }}
{{- range $claims.items }}
{{- if regexMatch (print "^data-" $.Release.Name "-[0-9]+$") .metadata.name }}{{ $isNew = false }}{{ end }}
{{- end }}
{{- if $isNew }}true{{ end }}
{{- end }}
{{- end }}

{{/* These four are the same for the pods of the nodes and that of the job. */}}
{{- define "chronik.image" -}}
image: {{ .Values.image.repository | default "chronik" }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- if not .Values.image.repository }}
imagePullPolicy: Never
{{- end }}
{{- end }}

{{- define "chronik.containerSecurity" -}}
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: {drop: [ALL]}
{{- end }}

{{- define "chronik.podSecurity" -}}
securityContext:
  runAsNonRoot: true
  {{- if not .Values.platformAssignsUser }}
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  {{- end }}
  fsGroupChangePolicy: OnRootMismatch
  seccompProfile: {type: RuntimeDefault}
{{- end }}

{{- define "chronik.scheduling" -}}
{{- range $key, $value := pick .Values "nodeSelector" "tolerations" "priorityClassName" }}
{{- if $value }}{{ toYaml (dict $key $value) | nindent 0 }}{{ end }}
{{- end }}
{{- with .Values.image.pullSecrets }}
imagePullSecrets:
  {{- range . }}
  - name: {{ quote . }}
  {{- end }}
{{- end }}
{{- end }}

{{/* What the container of the node and those of the steps have in common. It ends within the list env. */}}
{{- define "chronik.container" -}}
{{ include "chronik.image" . }}
resources:
  requests: {cpu: {{ .Values.cpu | default (ternary "1" "250m" .Values.oneNodePerMachine) | quote }}, memory: {{ .Values.memory }}}
  limits: {memory: {{ .Values.memory }}}
{{ include "chronik.containerSecurity" . }}
volumeMounts:
  - {name: data, mountPath: /data}
  {{- if or (include "chronik.tlsSecret" .) .Values.outside.addresses }}
  - {name: config, mountPath: /etc/chronik, readOnly: true}
  {{- end }}
  {{- with .Values.volumeMounts }}{{ toYaml . | nindent 2 }}{{ end }}
{{- with .Values.objectStore.secret }}
envFrom:
  - secretRef: {name: {{ quote . }}}
{{- end }}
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
    value: $(POD_NAMESPACE)/{{ .Release.Name }}
  - name: CHRONIK_KAFKA_ADVERTISED
    value: $(POD_NAME).{{ .Release.Name }}-nodes.$(POD_NAMESPACE).svc:9092
  - name: CHRONIK_ADMIN_ADVERTISED
    value: $(POD_NAME).{{ .Release.Name }}-nodes.$(POD_NAMESPACE).svc:9292
  # Later nodes are not in the list of peers. The others reach them at this address.
  - name: CHRONIK_RAFT_LISTEN
    value: "[$(POD_IP)]:9192"
  # Go's garbage collector works more when the memory comes near this value, which is 90 % of the limit.
  - {name: GOMEMLIMIT, value: {{ div (mul (include "chronik.mebibytes" .) 9) 10 }}MiB}
  {{- with .Values.env }}{{ toYaml . | nindent 2 }}{{ end }}
{{- end }}
