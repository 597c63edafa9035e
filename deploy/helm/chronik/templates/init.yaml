{{- /*
This job founds the cluster. It is no hook, because 'helm install --wait' runs hooks only after the pods are ready. The
next upgrade removes it, and --before keeps it from acting when a rollback or a saved manifest brings it back.
*/}}
{{- if include "chronik.founds" . }}
{{- $name := .Release.Name }}
{{- $v := .Values }}
{{- $tls := include "chronik.tlsSecret" . -}}
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}-init
  labels: {{ include "chronik.labels" . }}
spec:
  template:
    metadata:
      labels:
        # The services and the disruption budget must not select this pod.
        app.kubernetes.io/name: {{ $name }}-init
        {{- with $v.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      {{- $annotations := deepCopy ($v.podAnnotations | default dict) }}
      {{- if $tls }}
      {{- $_ := set $annotations "chronik/client.properties" (print "security.protocol=SSL\nssl.ca.location=ca.crt\n"
        "ssl.certificate.location=tls.crt\nssl.key.location=tls.key\n") }}
      {{- end }}
      {{- with $annotations }}
      annotations: {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      restartPolicy: Never
      automountServiceAccountToken: false
      enableServiceLinks: false
      {{- include "chronik.podSecurity" . | nindent 6 }}
      {{- with include "chronik.scheduling" . }}{{ . | trim | nindent 6 }}{{ end }}
      containers:
        - name: init
          args:
            - cluster
            - init
            - --admin={{ $name }}-1.{{ $name }}-nodes.{{ .Release.Namespace }}.svc:9292
            - --wait=1h
            - --before={{ dateInZone "2006-01-02T15:04:05Z" (dateModify "1h" now) "UTC" }}
            {{- if $tls }}
            - --client=/etc/chronik/client.properties
            {{- end }}
          {{- include "chronik.image" . | nindent 10 }}
          resources:
            requests: {cpu: 10m, memory: 128Mi}
            limits: {memory: 128Mi}
          {{- include "chronik.containerSecurity" . | nindent 10 }}
      {{- with $tls }}
          volumeMounts:
            - {name: config, mountPath: /etc/chronik, readOnly: true}
      volumes:
        # A new cluster has no users, so the job shows the certificate of the nodes.
        - name: config
          projected:
            defaultMode: 288 # 0440
            sources:
              - downwardAPI:
                  items:
                    - {path: client.properties, fieldRef: {fieldPath: "metadata.annotations['chronik/client.properties']"}}
              - secret:
                  name: {{ quote . }}
                  items: [{key: tls.crt, path: tls.crt}, {key: tls.key, path: tls.key}, {key: ca.crt, path: ca.crt}]
      {{- end }}
{{- end }}
