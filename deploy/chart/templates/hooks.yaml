{{- /*
The Jobs that run before Helm changes anything. `check` tries a new image or setting, and `scale`
removes and admits nodes and members. An upgrade runs each only if it has work, so that other
upgrades can repair a cluster that is down.
*/}}

{{- define "seamlog.checkPod" }}
spec:
  restartPolicy: Never
  containers:
    {{- range list "metad" "segd" "router" }}
    - name: {{ . }}
      command:
        - {{ . }}
        - --config=/etc/seamlog/{{ . }}.toml
        - --check-config
        {{- include "seamlog.arguments" (list $ . (print . "-1")) | nindent 8 }}
      {{- include "seamlog.container" (list $ $.Values.seam) | nindent 6 }}
      volumeMounts:
        - { name: {{ . }}-files, mountPath: /etc/seamlog }
        - { name: data, mountPath: /data }
    {{- end }}
  volumes:
    - { name: data, emptyDir: {} }
    {{- range list "metad" "segd" "router" }}
    - {{- include "seamlog.files" (list $ .) | nindent 6 }}
    {{- end }}
{{- end }}

{{- define "seamlog.scalePod" }}
spec:
  restartPolicy: Never
  containers:
    - name: scale
      command:
        - seam
        - cluster
        - scale
        - --config=/etc/seamlog/seam.toml
        - --segd={{ .Values.segd.replicas }}
        - --metad={{ .Values.metad.replicas }}
        - --metad-address=metad-{}.{{ include "seamlog.domain" . }}:7100
        - --yes
      {{- include "seamlog.container" (list . .Values.seam) | nindent 6 }}
      volumeMounts: [{ name: client-files, mountPath: /etc/seamlog }]
  volumes:
    - {{- include "seamlog.files" (list . "client") | nindent 6 }}
{{- end }}

{{- /* A rollback runs the hooks as they were rendered for its target, so it always scales. */}}
{{- $hooks := dict "scale" "pre-rollback" }}
{{- /* A Job that is still there did not finish, and may have begun a removal. */}}
{{- $scales := lookup "batch/v1" "Job" .Release.Namespace "scale" }}
{{- range $tier := list "metad" "segd" "router" }}
  {{- with lookup "apps/v1" "StatefulSet" $.Release.Namespace $tier }}
    {{- $before := dig "metadata" "annotations" dict . }}
    {{- $now := include "seamlog.record" (list $ $tier) | fromYaml }}
    {{- if ne (get $before "seamlog/program") (get $now "seamlog/program") }}
      {{- $_ := set $hooks "check" "pre-upgrade" }}
    {{- end }}
    {{- /* After `kubectl scale`, these two numbers differ. */}}
    {{- range list (get $before "seamlog/replicas") (toString .spec.replicas) }}
      {{- $scales = or $scales (and (ne $tier "router") (ne . (get $now "seamlog/replicas"))) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if $scales }}{{ $_ := set $hooks "scale" "pre-upgrade,pre-rollback" }}{{ end }}

{{- /* `kubectl apply` would run a hook beside the change, and not before it. */}}
{{- if include "seamlog.online" . }}
{{- range $name, $events := $hooks }}
---
apiVersion: batch/v1
kind: Job
metadata:
  name: {{ $name }}
  namespace: {{ quote $.Release.Namespace }}
  annotations:
    helm.sh/hook: {{ $events }}
    helm.sh/hook-weight: {{ eq $name "check" | ternary 1 2 | quote }}
    helm.sh/hook-delete-policy: before-hook-creation,hook-succeeded
    helm.sh/hook-output-log-policy: hook-failed
spec:
  backoffLimit: 0
  template:
    {{- $pod := include (print "seamlog." $name "Pod") $ }}
    {{- include "seamlog.pod" (list $ $.Values.seam $pod) | nindent 4 }}
{{- end }}
{{- end }}
