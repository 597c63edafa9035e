{{- if .Values.disruptionBudget -}}
# Two of three nodes are a majority, so Kubernetes may evict only one at a time.
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}
  labels: {{ include "chronik.labels" . }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{ include "chronik.labels" . }}
{{- end }}
