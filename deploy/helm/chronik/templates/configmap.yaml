{{- $tls := include "chronik.tlsSecret" . }}
{{- if or $tls .Values.outside.addresses -}}
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "chronik.labels" . }}
data:
  {{- if and $tls (not .Values.logins.secret) }}
  client.properties: |
    security.protocol=SSL
    ssl.ca.location=/etc/chronik/ca.crt
  {{- end }}
  {{- range $i, $address := .Values.outside.addresses }}
  node-{{ add1 $i }}.toml: |
    kafka.listeners = "outside={{ include "chronik.security" $ }}://0.0.0.0:9094?advertised={{ .host }}:{{ .port }}"
  {{- end }}
{{- end }}
