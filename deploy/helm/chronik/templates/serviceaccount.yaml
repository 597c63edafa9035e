{{- with .Values.serviceAccount.annotations -}}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: {{ $.Release.Name }}
  labels: {{ include "chronik.labels" $ }}
  annotations: {{- toYaml . | nindent 4 }}
{{- end }}
