{{- /* A StatefulSet and a disruption budget for each tier. */}}

{{- define "seamlog.tierPod" }}
{{- $ := first . }}{{ $tier := last . }}{{ $values := get $.Values $tier }}
{{- $zone := ternary (include "seamlog.zoneSource" $) "" (ne $tier "metad") }}
{{- $labels := include "seamlog.labels" $tier | fromYaml | toJson }}
{{- $usesBucket := include "seamlog.usesBucket" . }}
{{- $canSleep := semverCompare ">=1.30.0-0" $.Capabilities.KubeVersion.Version }}
metadata:
  labels: {{ $labels }}
  {{- if or $.Values.etcd.endpoints $usesBucket }}
  annotations:
    {{- if and $.Values.etcd.endpoints (eq $tier "metad") }}
    seamlog/etcd: {{ toJson $.Values.etcd | sha256sum | quote }}
    {{- else if $.Values.etcd.endpoints }}
    # etcd keeps no list of members, so a process learns of a new one only when it starts.
    seamlog/members: {{ quote $.Values.metad.replicas }}
    {{- end }}
    {{- if $usesBucket }}
    # A pod gets its cloud role when it is made.
    seamlog/role: {{ toJson $.Values.bucket.serviceAccount | sha256sum | quote }}
    {{- end }}
  {{- end }}
spec:
  {{- if $usesBucket }}
  serviceAccountName: bucket
  {{- end }}
  {{- if and $usesBucket (eq $tier "metad") }}
  initContainers:
    - {{- include "seamlog.restoreStep" $ | nindent 6 }}
  {{- end }}
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector: { matchLabels: {{ $labels }} }
    {{- with $.Values.zoneLabel }}
    # A pod with a volume stays in its first zone, so it waits for the right one.
    - topologyKey: {{ quote . }}
      maxSkew: 1
      whenUnsatisfiable: {{ if $values.storage }}DoNotSchedule{{ else }}ScheduleAnyway{{ end }}
      labelSelector: { matchLabels: {{ $labels }} }
    {{- end }}
  containers:
    - name: {{ $tier }}
      command:
        - {{ $tier }}
        - --config=/etc/seamlog/{{ $tier }}{{ if eq $zone "file" }}-on-$(HOST){{ end }}.toml
        {{- include "seamlog.arguments" (list $ $tier "$(POD)") | nindent 8 }}
        {{- if eq $tier "segd" }}
        - --set=host=$(HOST)
        {{- end }}
        {{- if eq $zone "host" }}
        - --set=zone=$(HOST)
        {{- else if eq $zone "pod" }}
        - --set=zone=$(ZONE)
        {{- end }}
      {{- include "seamlog.container" (list $ $values) | nindent 6 }}
        - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
        - { name: HOST, valueFrom: { fieldRef: { fieldPath: spec.nodeName } } }
        {{- if eq $zone "pod" }}
        - name: ZONE
          valueFrom: { fieldRef: { fieldPath: "metadata.labels['{{ $.Values.zoneLabel }}']" } }
        {{- end }}
      {{- if eq $tier "segd" }}
      {{- include "seamlog.bucketVariables" $ | indent 6 }}
      {{- end }}
      ports:
        - { name: metrics, containerPort: {{ include "seamlog.metricsPort" $tier }} }
        {{- if eq $tier "segd" }}
        - { name: quic, protocol: UDP, containerPort: 7001 }
        - { name: bulk, protocol: TCP, containerPort: 7001 }
        {{- end }}
      {{- if and (eq $tier "router") $canSleep }}
      # A router serves on until the Service has dropped it, or its clients would dial it again.
      lifecycle: { preStop: { sleep: { seconds: 5 } } }
      {{- end }}
      # There is no liveness probe: it would kill a process that only waits for metad.
      readinessProbe:
        httpGet: { path: /readyz, port: metrics }
        periodSeconds: 1
      volumeMounts:
        - { name: {{ $tier }}-files, mountPath: /etc/seamlog }
        {{- if $values.storage }}
        - { name: data, mountPath: /data }
        {{- end }}
        {{- if include "seamlog.hasJournalVolume" $values }}
        - { name: journal, mountPath: /data/journal }
        {{- end }}
  volumes:
    - {{- include "seamlog.files" (list $ $tier) | nindent 6 }}
{{- end }}

{{- /* Takes the name of a volume, and its size and class. */}}
{{- define "seamlog.claim" -}}
apiVersion: v1
kind: PersistentVolumeClaim
metadata: { name: {{ first . }} }
spec:
  accessModes: [ReadWriteOnce]
  resources: { requests: { storage: {{ (last .).size }} } }
  {{- with (last .).class }}
  storageClassName: {{ quote . }}
  {{- end }}
{{- end }}

{{- range $tier := list "metad" "segd" "router" }}
{{- $values := get $.Values $tier }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $tier }}
  namespace: {{ quote $.Release.Namespace }}
  labels: {{- include "seamlog.labels" $tier | nindent 4 }}
  annotations: {{- include "seamlog.record" (list $ $tier) | nindent 4 }}
spec:
  replicas: {{ $values.replicas }}
  serviceName: {{ $tier }}
  ordinals: { start: 1 }
  # A new cluster waits for all members, so they must start together. Updates go one by one.
  podManagementPolicy: Parallel
  minReadySeconds: 5
  selector:
    matchLabels: {{- include "seamlog.labels" $tier | nindent 6 }}
  template:
    {{- $pod := include "seamlog.tierPod" (list $ $tier) }}
    {{- include "seamlog.pod" (list $ $values $pod) | nindent 4 }}
  {{- with $values.storage }}
  volumeClaimTemplates:
    - {{- include "seamlog.claim" (list "data" .) | nindent 6 }}
    {{- if include "seamlog.hasJournalVolume" $values }}
    - {{- include "seamlog.claim" (list "journal" $values.journal) | nindent 6 }}
    {{- end }}
  {{- end }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata: { name: {{ $tier }}, namespace: {{ quote $.Release.Namespace }} }
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "seamlog.labels" $tier | nindent 6 }}
{{- end }}
