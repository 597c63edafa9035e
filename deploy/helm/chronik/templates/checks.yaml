{{- /* This file makes no object. It refuses values that contradict each other, or the running cluster. */}}
{{- $v := .Values }}
{{- $replicas := int $v.replicas }}
{{- $tls := include "chronik.tlsSecret" . }}

{{- if not (regexMatch "^[a-z][a-z0-9-]{0,44}$" .Release.Name) }}
{{- fail "the name of the release becomes a host name: begin it with a letter, and use at most 45 letters, digits and dashes" }}
{{- end }}
{{- range $other, $right := dict "replicaCount" "replicas" "persistence" "storage" "resources" "cpu and memory" }}
{{- if hasKey $v $other }}
{{- fail (printf "this chart has no value %s: use %s" $other $right) }}
{{- end }}
{{- end }}
{{- /* Helm gives global to every subchart. It may be meant for another one, so it is allowed beside our own values. */}}
{{- with $v.global }}
{{- if and (or .storageClass .defaultStorageClass) (not $v.storage.class) }}
{{- fail "this chart ignores the storage class in global, and the class cannot be changed later: set storage.class" }}
{{- end }}
{{- if and .imageRegistry (not (regexMatch "^([^/]*[.:][^/]*|localhost)/" ($v.image.repository | default ""))) }}
{{- fail "this chart ignores global.imageRegistry: name the registry in image.repository, as in registry.example.com/chronik" }}
{{- end }}
{{- end }}
{{- if or (not (regexMatch "^[1-9][0-9]*[MG]i$" $v.memory)) (lt (int (include "chronik.mebibytes" .)) 256) }}
{{- fail (printf "memory is %s: give a whole number of Mi or Gi, such as 4Gi, and at least 256Mi" $v.memory) }}
{{- end }}
{{- if eq $replicas 2 }}
{{- fail "replicas is 2, but two nodes stop when one of them does: use 1, or at least 3" }}
{{- end }}
{{- $removed := list }}
{{- range $v.removedNodes }}
{{- $removed = append $removed (int .) }}
{{- if le (int .) $replicas }}
{{- fail (printf "removedNodes has node %v, but replicas is %d: lower replicas. To add the node again after 'chronik cluster decommission' has succeeded, delete its volume and take it off the list" . $replicas) }}
{{- end }}
{{- end }}
{{- if and $v.zones.enabled $v.zones.asRacks (semverCompare "<1.34.0-0" .Capabilities.KubeVersion.Version) }}
{{- fail (printf "Kubernetes %s does not tell a pod its zone: upgrade it to 1.35, or set zones.asRacks=false to spread the nodes without racks" .Capabilities.KubeVersion.Version) }}
{{- end }}

{{- if and $v.tls.secret $v.tls.issuer.name }}
{{- fail "tls.secret and tls.issuer.name are both set: choose one" }}
{{- end }}
{{- if and (not $tls) (or $v.logins.secret $v.tls.keepPlaintext) }}
{{- fail "logins.secret and tls.keepPlaintext need TLS: set tls.secret or tls.issuer.name" }}
{{- end }}

{{- with $v.outside }}
{{- if and .addresses (ne (len .addresses) $replicas) }}
{{- fail (printf "outside.addresses has %d entries, but replicas is %d: each node needs one" (len .addresses) $replicas) }}
{{- end }}
{{- if and .addresses (not $v.logins.secret) (not .withoutLogins) }}
{{- fail "outside.addresses would let everyone do everything: set logins.secret, or outside.withoutLogins=true if you want that" }}
{{- end }}
{{- if and .withoutLogins $v.logins.secret }}
{{- fail "outside.withoutLogins and logins.secret are both set: choose one" }}
{{- end }}
{{- if and .sourceRanges (ne .type "LoadBalancer") }}
{{- fail "outside.sourceRanges has an effect only with outside.type=LoadBalancer" }}
{{- end }}
{{- $taken := list }}
{{- range .addresses }}
{{- $address := ternary (print "the port " .port) (print .host ":" .port) (eq $v.outside.type "NodePort") }}
{{- if has $address $taken }}
{{- fail (printf "outside.addresses has %s twice: each node needs its own" $address) }}
{{- end }}
{{- $taken = append $taken $address }}
{{- end }}
{{- end }}

{{- with $v.restore }}
{{- if and (not .cluster) (or .from .at .newest .allowOlder .again) }}
{{- fail "a restore needs restore.cluster: 'chronik backup list --from URL' shows the ids" }}
{{- end }}
{{- if and .cluster (not .from) (not $v.objectStore.url) }}
{{- fail "restore.cluster needs objectStore.url or restore.from" }}
{{- end }}
{{- if and .newest .at }}
{{- fail "restore.newest and restore.at are both set: choose one" }}
{{- end }}
{{- if and .allowOlder (not .at) }}
{{- fail "restore.allowOlder needs restore.at" }}
{{- end }}
{{- end }}
{{- $recover := $v.recover | default dict }}
{{- if or (ne (empty $recover.node) (empty $recover.cluster)) (and $recover.staging (empty $recover.node)) }}
{{- fail "a recovery needs recover.node and recover.cluster: see docs/operate/kubernetes.md#recover-from-one-volume" }}
{{- end }}
{{- if and $recover.node $v.restore.cluster }}
{{- fail "recover.node and restore.cluster are both set, and each step would wait for the other: choose one" }}
{{- end }}
{{- range $step, $ids := dict "stoppedNodes" ($v.stoppedNodes | default list) "recover.node" (compact (list $recover.node)) }}
{{- range $ids }}
{{- if gt (int .) $replicas }}
{{- fail (printf "%s has node %v, but replicas is %d" $step . $replicas) }}
{{- else if ne ($v.updateStrategy | default "") "OnDelete" }}
{{- fail (printf "%s is set, and Kubernetes would restart all pods: add --set updateStrategy=OnDelete, or remove the value if you have finished" $step) }}
{{- end }}
{{- end }}
{{- end }}
{{- if regexMatch `^v?0\.[0-9]([^0-9]|$)` (toString $v.image.tag) }}
{{- fail (printf "image.tag is %s, but this chart needs Chronik 0.10 or later: use the chart of that release" $v.image.tag) }}
{{- end }}
{{- if and $v.objectStore.secret (not $v.objectStore.url) (not $v.restore.from) }}
{{- fail "objectStore.secret is set, but there would be no backups: set objectStore.url" }}
{{- end }}
{{- if and (hasPrefix "file:" $v.objectStore.url) (not $v.volumeMounts) }}
{{- fail "objectStore.url is a directory, which all nodes must share: add it to volumes and volumeMounts" }}
{{- end }}
{{- if and $v.serviceAccount.name $v.serviceAccount.annotations }}
{{- fail "serviceAccount.name and serviceAccount.annotations are both set, but the chart changes no account that exists" }}
{{- end }}

{{- with $v.monitoring }}
{{- if and .serviceMonitor $v.logins.secret (not .secret) }}
{{- fail "with logins.secret, Prometheus needs a user: set monitoring.secret" }}
{{- end }}
{{- if and .alerts (not .serviceMonitor) }}
{{- fail "monitoring.alerts needs monitoring.serviceMonitor, by whose labels the rules find the nodes of this release" }}
{{- end }}
{{- end }}

{{- $own := dict "node.id" "replicas" "node.data_dir" "storage" "node.rack" "zones" "cluster.peers" "replicas"
  "kafka.listen" "outside" "kafka.advertised" "outside" "kafka.listeners" "outside" "kafka.security" "tls and logins"
  "raft.listen" "replicas" "raft.tls" "tls" "raft.names" "tls" "tls.cert" "tls" "tls.key" "tls" "tls.ca" "tls"
  "admin.listen" "replicas" "admin.advertised" "replicas" "admin.security" "logins" "auth.first_user" "logins"
  "registry.listen" "schemaRegistry" "object_store.url" "objectStore" }}
{{- /* A node that requires client certificates needs admin.security, which the chart sets only with logins. */}}
{{- if not $v.logins.secret }}{{ $own = omit $own "admin.security" }}{{ end }}
{{- $known := .Files.Get "settings.yaml" | fromYamlArray }}
{{- range include "chronik.settings" (list "" $v.settings) | fromYamlArray }}
{{- $name := first (splitList "=" .) }}
{{- if hasKey $own $name }}
{{- fail (printf "settings has %s, which the chart sets itself: see %s in its values" $name (get $own $name)) }}
{{- else if not (has $name $known) }}
{{- fail (printf "settings has %s, which is no setting of a node of Chronik %s: see docs/reference/node-settings.md" $name $.Chart.AppVersion) }}
{{- end }}
{{- end }}
{{- range $v.env }}
{{- if hasPrefix "CHRONIK_" .name }}
{{- fail (printf "env has %s: give the settings of the nodes in settings" .name) }}
{{- end }}
{{- end }}
{{- if hasKey ($v.podLabels | default dict) "app.kubernetes.io/name" }}
{{- fail "podLabels has app.kubernetes.io/name, by which the services find the pods" }}
{{- end }}

{{- /* Only 'helm install' and 'helm upgrade' see the running cluster. */}}
{{- with lookup "apps/v1" "StatefulSet" .Release.Namespace .Release.Name }}
{{- range $id := untilStep (int (add1 $replicas)) (int (add1 .spec.replicas)) 1 }}
{{- if not (has $id $removed) }}
{{- fail (printf "replicas is %d, so node %d would stop with its data: run 'chronik cluster decommission %d', and add %d to removedNodes" $replicas $id $id $id) }}
{{- end }}
{{- if include "chronik.ready" (list $ $id) }}
{{- fail (printf "removedNodes has node %d, but it still serves: run 'chronik cluster decommission %d'" $id $id) }}
{{- end }}
{{- end }}
{{- /* A rolling update begins at the highest number, and waits only for the pods that it has passed. */}}
{{- if ne ($v.updateStrategy | default "") "OnDelete" }}
{{- $down := "" }}
{{- range $id := untilStep 1 (int (add1 (min $replicas .spec.replicas))) 1 }}
{{- if not (include "chronik.ready" (list $ $id)) }}
{{- $down = print $.Release.Name "-" $id }}
{{- else if $down }}
{{- fail (printf "the pod %s is not ready, and this upgrade could stop a second node: wait for it. If it needs the new values, upgrade with --set updateStrategy=OnDelete, and delete only that pod" $down) }}
{{- end }}
{{- end }}
{{- /* Kubernetes 1.37 first deletes all pods that are not available, although their nodes may serve. */}}
{{- $latest := sub (unixEpoch now) (include "chronik.minReadySeconds" $) }}
{{- $unavailable := list }}
{{- range $id := untilStep 1 (int (add1 (min $replicas .spec.replicas))) 1 }}
{{- $pod := print $.Release.Name "-" $id }}
{{- $since := include "chronik.ready" (list $ $id) }}
{{- $tooYoung := and (ne (include "chronik.minReadySeconds" $) "0") (gt (int64 $since) $latest) }}
{{- range dig "status" "containerStatuses" list (lookup "v1" "Pod" $.Release.Namespace $pod) }}
{{- if and .started (or (not $since) $tooYoung) }}{{ $unavailable = append $unavailable $pod | uniq }}{{ end }}
{{- end }}
{{- end }}
{{- if gt (len $unavailable) 1 }}
{{- fail (printf "the pods %s run but are not available, and this upgrade could stop them at once: wait for them. If they need the new values, upgrade with --set updateStrategy=OnDelete, and delete one at a time" (join ", " $unavailable)) }}
{{- end }}
{{- end }}
{{- $before := "off" }}
{{- range (first .spec.template.spec.containers).env }}
{{- if eq .name "CHRONIK_RAFT_TLS" }}{{ $before = .value }}{{ end }}
{{- end }}
{{- if has (print $before " " (include "chronik.raftTLS" $)) (list "off required" "required off") }}
{{- fail "nodes with and without TLS cannot reach each other: first upgrade with TLS and tls.keepPlaintext=true" }}
{{- end }}
{{- $restores := false }}
{{- range .spec.template.spec.initContainers }}
{{- if eq .name "restore" }}{{ $restores = true }}{{ end }}
{{- end }}
{{- if and $v.restore.cluster (not $restores) }}
{{- fail "restore.cluster would have no effect on nodes that exist: restore into a new release, or see docs/operate/kubernetes.md#restore-into-empty-volumes" }}
{{- end }}
{{- end }}
