{{/* The parts that all pods share. */}}

{{/* Takes the root, a pod's values and its template. Adds the common part and the patches. */}}
{{- define "seamlog.pod" }}
{{- $root := first . }}
{{- $pod := last . | fromYaml }}
{{- with $pod.Error }}{{ fail . }}{{ end }}
{{- $common := include "seamlog.commonPod" . | fromYaml }}
{{- $patch := (index . 1).podTemplate }}
{{- mergeOverwrite $common $pod (deepCopy $root.Values.podTemplate) (deepCopy $patch) | toYaml }}
{{- end }}

{{- define "seamlog.commonPod" }}
spec:
  automountServiceAccountToken: false
  enableServiceLinks: false
  securityContext:
    runAsNonRoot: true
    runAsUser: 10001
    runAsGroup: 10001
    fsGroup: 10001
    # Without this, the kubelet visits every segment file at each start.
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: { type: RuntimeDefault }
{{- end }}

{{/* Takes the root and the pod's values. The caller may append to `env`, which comes last. */}}
{{- define "seamlog.container" }}
{{- $ := first . -}}
image: {{ include "seamlog.image" $ | quote }}
imagePullPolicy: {{ $.Values.image.pullPolicy }}
resources: {{ toJson (last .).resources }}
terminationMessagePolicy: FallbackToLogsOnError
securityContext:
  allowPrivilegeEscalation: false
  readOnlyRootFilesystem: true
  capabilities: { drop: [ALL] }
env:
  {{- range $name, $value := $.Values.env }}
  - { name: {{ quote $name }}, value: {{ quote $value }} }
  {{- end }}
  - { name: POD_IP, valueFrom: { fieldRef: { fieldPath: status.podIP } } }
{{- end }}

{{/*
Takes the root, a tier and the process's name. The settings are arguments and not in the shared
file, so a wrong one cannot reach an old pod that restarts during the rollout.
*/}}
{{- define "seamlog.arguments" }}
{{- $ := first . }}{{ $tier := index . 1 }}{{ $name := last . -}}
- --set=name={{ $name }}
- --set=tls.cert=/etc/seamlog/{{ $name }}.crt
- --set=tls.key=/etc/seamlog/{{ $name }}.key
{{- if eq $tier "metad" }}
{{- $rules := regexFindAll `"allow [^"]*"` ($.Files.Get "access.toml") -1 }}
- {{ printf "--set=access.first_rules=[%s]" (join "," $rules) | quote }}
{{- else if eq $tier "segd" }}
- --set=advertise=$(POD_IP)
{{- if include "seamlog.hasJournalVolume" $.Values.segd }}
- --set=journal_volume=true
{{- end }}
{{- with $.Values.bucket.url }}
- --set=bucket.url={{ . }}
{{- end }}
{{- else if and (eq $tier "router") $.Values.kafka.auth }}
- --set=advertise=$(POD_IP)
- --set=kafka.auth={{ $.Values.kafka.auth }}
- --set=kafka.listen=0.0.0.0:9092
- --set=kafka.advertise={{ $name }}.{{ include "seamlog.kafkaDomain" $ }}:9092
{{- with and ($.Values.kafka.outside).logins $.Values.kafka.outside }}
- --set=kafka.listeners.outside.listen=0.0.0.0:9094
- --set=kafka.listeners.outside.advertise={{ $name }}.{{ .domain }}:9094
- {{ print "--set=kafka.listeners.outside.logins=" (toJson .logins) | quote }}
{{- if .certSecret }}
- --set=kafka.listeners.outside.tls.cert=/etc/seamlog/outside.crt
- --set=kafka.listeners.outside.tls.key=/etc/seamlog/outside.key
{{- end }}
{{- end }}
{{- end }}
{{- with and (eq $tier "router") ($.Values.oidc).issuer $.Values.oidc }}
- '--set=logins=["certificate","token"]'
- {{ print "--set=oidc.issuer=" .issuer | quote }}
- {{ print "--set=oidc.audience=" .audience | quote }}
{{- if .caSecret }}
- --set=oidc.ca_file=/etc/seamlog/oidc-ca.crt
{{- end }}
{{- end }}
{{- range $key, $value := include "seamlog.flat" (get $.Values $tier).settings | fromJson }}
- {{ printf "--set=%s=%s" $key (toJson $value | trimAll `"`) | quote }}
{{- end }}
{{- end }}

{{/*
Takes the root and a role, and gives the volume for /etc/seamlog. It has no key of another role.
It does not depend on the number of pods, so scaling restarts nothing.
*/}}
{{- define "seamlog.files" }}
{{- $ := first . }}{{ $role := last . }}{{ $tls := $.Values.tls }}
{{- $holders := include "seamlog.holders" (list $role $tls.maxReplicas) | splitList " " -}}
name: {{ $role }}-files
projected:
  defaultMode: 0440
  sources:
    - configMap: { name: seamlog }
    - configMap:
        name: seamlog-revoked
        optional: true
        items: [{ key: revoked.crl, path: revoked.crl }]
    {{- if $tls.existingSecret }}
    - secret:
        name: {{ quote $tls.existingSecret }}
        optional: true
        items:
          - { key: ca.crt, path: ca.crt }
          {{- range $holders }}
          - { key: {{ . }}.crt, path: {{ . }}.crt }
          - { key: {{ . }}.key, path: {{ . }}.key }
          {{- end }}
    {{- else if $tls.issuerRef }}
    - {{ if $tls.caConfigMap }}configMap{{ else }}secret{{ end }}:
        name: {{ $tls.caConfigMap | default "client-1-tls" | quote }}
        items: [{ key: ca.crt, path: ca.crt }]
    {{- range $holders }}
    - secret:
        name: {{ . }}-tls
        optional: true
        items: [{ key: tls.crt, path: {{ . }}.crt }, { key: tls.key, path: {{ . }}.key }]
    {{- end }}
    {{- else if has $role (list "client" "console") }}
    - secret: { name: {{ first $holders }}, items: [{ key: ca.crt, path: ca.crt }] }
    {{- range $holders }}
    - secret:
        name: {{ . }}
        items: [{ key: {{ . }}.crt, path: {{ . }}.crt }, { key: {{ . }}.key, path: {{ . }}.key }]
    {{- end }}
    {{- else }}
    - secret: { name: {{ $role }}-tls }
    {{- end }}
    {{- with and (eq $role "console") $.Values.console.tokenSecret }}
    - secret: { name: {{ quote . }}, items: [{ key: token, path: token }] }
    {{- end }}
    {{- with and (eq $role "console") ($.Values.console.login).clientSecret }}
    - secret: { name: {{ quote . }}, items: [{ key: secret, path: client-secret }] }
    {{- end }}
    {{- with and (has $role (list "router" "console")) ($.Values.oidc).caSecret }}
    - secret: { name: {{ quote . }}, items: [{ key: ca.crt, path: oidc-ca.crt }] }
    {{- end }}
    {{- $shown := dict "router" ($.Values.kafka.outside).certSecret }}
    {{- with get (set $shown "console" $.Values.console.certSecret) $role }}
    - secret:
        name: {{ quote . }}
        items: [{ key: tls.crt, path: outside.crt }, { key: tls.key, path: outside.key }]
    {{- end }}
    {{- with and (include "seamlog.usesBucket" .) $.Values.bucket.caSecret }}
    - secret: { name: {{ quote . }}, items: [{ key: ca.crt, path: bucket-ca.crt }] }
    {{- end }}
    {{- if eq $role "metad" }}
    {{- with $.Values.etcd.caSecret }}
    - secret: { name: {{ quote . }}, items: [{ key: ca.crt, path: etcd-ca.crt }] }
    {{- end }}
    {{- with $.Values.etcd.certSecret }}
    - secret:
        name: {{ quote . }}
        items: [{ key: tls.crt, path: etcd.crt }, { key: tls.key, path: etcd.key }]
    {{- end }}
    {{- with $.Values.etcd.passwordSecret }}
    - secret: { name: {{ quote . }}, items: [{ key: password, path: etcd-password }] }
    {{- end }}
    {{- end }}
{{- end }}

{{- define "seamlog.metricsPort" }}
{{- get (dict "router" 7200 "segd" 7201 "metad" 7202 "seam" 7203) . }}
{{- end }}
