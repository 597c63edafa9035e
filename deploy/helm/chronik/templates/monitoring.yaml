{{- $labels := merge (include "chronik.labels" . | fromYaml) (.Values.monitoring.labels | default dict) }}
{{- if .Values.monitoring.serviceMonitor }}
---
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ .Release.Name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec:
  selector:
    matchLabels: {{ include "chronik.labels" . }}
  jobLabel: app.kubernetes.io/name
  endpoints:
    - port: admin
      {{- if eq (toString .Values.monitoring.partitions) "false" }}
      params: {partitions: ["false"]}
      {{- end }}
      {{- with include "chronik.tlsSecret" . }}
      scheme: https
      tlsConfig:
        serverName: {{ $.Release.Name }}.{{ $.Release.Namespace }}.svc
        ca:
          secret: {name: {{ quote . }}, key: ca.crt}
      {{- end }}
      {{- with .Values.monitoring.secret }}
      basicAuth:
        username: {name: {{ quote . }}, key: username}
        password: {name: {{ quote . }}, key: password}
      {{- end }}
{{- end }}
{{- if .Values.monitoring.alerts }}
{{- /* Each metric and each alert gets the labels that the ServiceMonitor gives to the nodes of this release. */}}
{{- $scope := printf `${1}{job=%q,namespace=%q}` .Release.Name .Release.Namespace }}
{{- $alerts := .Files.Get "alerts.yaml" | replace `up{job="chronik"}` "up" | fromYaml }}
{{- range $alerts.groups }}
{{- range .rules }}
{{- $_ := set . "expr" (regexReplaceAll `\b(up|ALERTS|chronik[_:]\w+|process_\w+)\b` .expr $scope | replace "}{" ",") }}
{{- $_ = set . "labels" (merge (.labels | default dict) (dict "job" $.Release.Name "namespace" $.Release.Namespace)) }}
{{- end }}
{{- end }}
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: {{ .Release.Name }}
  labels: {{- toYaml $labels | nindent 4 }}
spec: {{- toYaml $alerts | nindent 2 }}
{{- end }}
