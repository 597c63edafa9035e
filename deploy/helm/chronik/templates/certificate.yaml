{{- if .Values.tls.issuer.name }}
{{- $name := .Release.Name }}
{{- $service := print $name "." .Release.Namespace }}
{{- $hosts := list (printf "*.%s-nodes.%s.svc" $name .Release.Namespace) $name $service }}
{{- $hosts = concat $hosts (list (print $service ".svc") (print $service ".svc.cluster.local") "localhost") }}
{{- $ips := list }}
{{- range .Values.outside.addresses }}
{{- if regexMatch "^[0-9.]+$" .host }}{{ $ips = append $ips .host }}{{ else }}{{ $hosts = append $hosts .host }}{{ end }}
{{- end -}}
# All nodes have this certificate. They recognize each other by its first name.
apiVersion: cert-manager.io/v1
kind: Certificate
metadata:
  name: {{ $name }}
  labels: {{ include "chronik.labels" . }}
spec:
  secretName: {{ include "chronik.tlsSecret" . }}
  issuerRef: {{- toYaml .Values.tls.issuer | nindent 4 }}
  commonName: {{ $name }}
  dnsNames: {{- toYaml (uniq $hosts) | nindent 4 }}
  {{- with $ips }}
  ipAddresses: {{- toYaml (uniq .) | nindent 4 }}
  {{- end }}
  usages: [digital signature, server auth, client auth]
  privateKey: {algorithm: ECDSA, rotationPolicy: Always}
  # Chronik warns 30 days before the end, so the renewal comes earlier.
  duration: 2160h
  renewBefore: 1080h
{{- end }}
