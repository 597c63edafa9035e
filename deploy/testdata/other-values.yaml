# The values that the examples in docs/operate/kubernetes.md leave out.
image: {tag: "1.0", pullSecrets: [registry]}
cpu: 0.5
memory: 1500Mi
oneNodePerMachine: false
platformAssignsUser: true
disruptionBudget: false
outside:
  type: LoadBalancer
  annotations: {example.com/internal: "true"}
  sourceRanges: [192.0.2.0/24]
  addresses:
    - {host: kafka-1.example.com, port: 9094, annotations: {example.com/hostname: kafka-1.example.com}}
    - {host: kafka-2.example.com, port: 9094}
    - {host: 192.0.2.3, port: 9094}
objectStore: {url: "azure://account/backups/chronik", secret: ""}
restore: {from: "s3://old", at: "2026-12-24T18:00:00Z", allowOlder: true, again: true}
serviceAccount:
  annotations: {azure.workload.identity/client-id: id}
podLabels: {azure.workload.identity/use: "true"}
podAnnotations: {example.com/team: data}
nodeSelector: {disk: ssd}
tolerations: [{key: dedicated, operator: Exists}]
priorityClassName: system-cluster-critical
env: [{name: GOGC, value: "50"}]
volumes: [{name: mirrors, secret: {secretName: mirrors}}]
volumeMounts: [{name: mirrors, mountPath: /mirrors}]
