{{/* Facts that several templates need. A fact that is false is the empty string. */}}

{{/* Takes a list of texts, and stops Helm with them as one message. */}}
{{- define "seamlog.refuse" }}{{ fail (join " " .) }}{{ end }}

{{/* Tells whether Helm can read the cluster. Then even an empty list has the field `kind`. */}}
{{- define "seamlog.online" }}
{{- if lookup "apps/v1" "StatefulSet" .Release.Namespace "" }}true{{ end }}
{{- end }}

{{- define "seamlog.labels" -}}
app.kubernetes.io/name: seamlog
app.kubernetes.io/component: {{ . }}
{{- end }}

{{- define "seamlog.domain" }}{{ .Release.Namespace }}.svc.{{ .Values.clusterDomain }}{{ end }}

{{- define "seamlog.image" }}
{{- .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion }}
{{- end }}

{{- define "seamlog.signer" }}
{{- if .Values.tls.existingSecret }}existingSecret
{{- else if .Values.tls.issuerRef }}issuerRef
{{- else }}authorities{{ end }}
{{- end }}

{{/*
Takes a role and a count, and gives the holders of its certificates, separated by spaces. The
clients are those that the chart's own pods act as.
*/}}
{{- define "seamlog.holders" }}
{{- $role := first . }}
{{- if eq $role "client" }}admin monitor{{ else if eq $role "console" }}monitor{{ else }}
{{- range $i := until (int (last .)) }}{{ if $i }} {{ end }}{{ $role }}-{{ add1 $i }}{{ end }}
{{- end }}
{{- end }}

{{/*
Tells where segd and routers find their zone. From 1.35 on, Kubernetes copies the standard label
from a node to its pods. A pod cannot read any other label of its node, so Helm writes files for
each node.
*/}}
{{- define "seamlog.zoneSource" }}
{{- $copies := semverCompare ">=1.35.0-0" .Capabilities.KubeVersion.Version }}
{{- if not .Values.zoneLabel }}host
{{- else if and $copies (eq .Values.zoneLabel "topology.kubernetes.io/zone") }}pod
{{- else }}file{{ end }}
{{- end }}

{{- define "seamlog.etcdPrefix" }}
{{- if .Values.etcd.endpoints }}
{{- .Values.etcd.prefix | default (print "/seamlog-" .Release.Namespace) }}
{{- end }}
{{- end }}

{{/* Takes a tier's values. `--reuse-values` from 0.3.0 leaves them without `journal`. */}}
{{- define "seamlog.hasJournalVolume" }}{{ if (.journal).enabled }}true{{ end }}{{ end }}

{{/* Takes nested settings, and gives a JSON object with dotted keys. */}}
{{- define "seamlog.flat" }}
{{- $flat := dict }}
{{- range $key, $value := . }}
  {{- if kindIs "map" $value }}
    {{- range $inner, $leaf := include "seamlog.flat" $value | fromJson }}
      {{- $_ := set $flat (print $key "." $inner) $leaf }}
    {{- end }}
  {{- else if not (kindIs "invalid" $value) }}
    {{- $_ := set $flat $key $value }}
  {{- end }}
{{- end }}
{{- toJson $flat }}
{{- end }}

{{/*
Takes the root and a tier. Gives the annotations in which its StatefulSet records the values, so
that the next upgrade can tell what changes.
*/}}
{{- define "seamlog.record" }}
{{- $ := first . }}
{{- $tier := get $.Values (last .) }}
{{- $fixed := dict "the choice below tls" (include "seamlog.signer" $) }}
{{- with $tier.storage }}
  {{- $_ := set $fixed "storage.size" .size }}
  {{- $_ := set $fixed "storage.class" .class }}
{{- end }}
{{- if include "seamlog.hasJournalVolume" $tier }}
  {{- $_ := set $fixed "journal.size" $tier.journal.size }}
  {{- $_ := set $fixed "journal.class" $tier.journal.class }}
{{- end -}}
seamlog/replicas: {{ quote $tier.replicas }}
seamlog/program: {{ list (include "seamlog.image" $) $tier.settings | toJson | sha256sum | quote }}
seamlog/etcd-prefix: {{ include "seamlog.etcdPrefix" $ | quote }}
seamlog/fixed: {{ toJson $fixed | quote }}
{{- end }}
