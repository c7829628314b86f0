{{- /* The bucket: who may use it, the step that restores from it, and its wrong values. */}}

{{- /* Continues a container's `env`, so nothing of that list may follow it. */}}
{{- define "seamlog.bucketVariables" }}
{{- with .Values.bucket }}
  {{- range $name, $value := .env }}
  - { name: {{ quote $name }}, value: {{ quote $value }} }
  {{- end }}
  {{- if .caSecret }}
  - { name: SSL_CERT_FILE, value: /etc/seamlog/bucket-ca.crt }
  {{- end }}
{{- with .secret }}
envFrom: [{ secretRef: { name: {{ quote . }} } }]
{{- end }}
{{- end }}
{{- end }}

{{- /* Takes the root and a tier. Tells whether its pods talk to the bucket. */}}
{{- define "seamlog.usesBucket" }}
{{- $bucket := (first .).Values.bucket }}{{ $tier := last . }}
{{- if or (and $bucket.url (eq $tier "segd")) (and $bucket.restore.enabled (eq $tier "metad")) -}}
true
{{- end }}
{{- end }}

{{- /* All members run it. It acts only on metad-1, and only while all members are blank. */}}
{{- define "seamlog.restoreStep" -}}
name: restore
command:
  - metad
  - --config=/etc/seamlog/metad.toml
  {{- include "seamlog.arguments" (list . "metad" "$(POD)") | nindent 2 }}
  - --restore-if-blank
  - --
  - --bucket={{ .Values.bucket.url }}
  {{- range $flag, $value := pick .Values.bucket.restore "before" "cluster" }}
  {{- with $value }}
  - --{{ $flag }}={{ . }}
  {{- end }}
  {{- end }}
{{ include "seamlog.container" (list . .Values.metad) }}
  - { name: POD, valueFrom: { fieldRef: { fieldPath: metadata.name } } }
{{- include "seamlog.bucketVariables" . }}
volumeMounts:
  - { name: metad-files, mountPath: /etc/seamlog }
  - { name: data, mountPath: /data }
{{- end }}

{{- $bucket := .Values.bucket }}{{ $restore := $bucket.restore }}
{{- $secret := "^(AWS|GOOGLE|AZURE)_.*(KEY|KEY_ID|SECRET|TOKEN|CONNECTION_STRING)$" }}
{{- range $place, $variables := dict "env" .Values.env "bucket.env" $bucket.env }}
  {{- range $name, $value := $variables }}
    {{- $hasPassword := and (eq $place "bucket.env") (regexMatch "://[^/]*@" $value) }}
    {{- if or (regexMatch $secret $name) $hasPassword }}
      {{- include "seamlog.refuse" (list (print $place "." $name) "would show a credential to all"
        "who may see pods. Put it into a Secret, and name that in bucket.secret.") }}
    {{- end }}
  {{- end }}
{{- end }}
{{- $others := list $bucket.secret $bucket.env $bucket.caSecret $bucket.serviceAccount.annotations
  $restore.enabled }}
{{- if and (not $bucket.url) (compact $others) }}
  {{- fail "Set bucket.url, or remove the other values below bucket." }}
{{- else if not (regexMatch "^((s3|gs|az):/(/[A-Za-z0-9._-]+)+/?)?$" $bucket.url) }}
  {{- include "seamlog.refuse" (list "Write bucket.url as s3://NAME, gs://NAME or az://CONTAINER,"
    "with /PREFIX if you like. Credentials belong in bucket.secret, and a server's address in"
    "bucket.env. The pods share no folder, so file:// does not work.") }}
{{- else if and (not $restore.enabled) (or $restore.before $restore.cluster) }}
  {{- fail "Set bucket.restore.enabled, or remove the other values below bucket.restore." }}
{{- else if and $restore.enabled .Values.etcd.endpoints }}
  {{- fail "bucket.restore does not work with etcd. See docs/operating/restore.md." }}
{{- end }}
{{- range list .Values.podTemplate .Values.metad.podTemplate }}
  {{- if and $restore.enabled (dig "spec" "initContainers" list .) }}
    {{- fail "Your initContainers would replace the step of bucket.restore. Remove them for now." }}
  {{- end }}
{{- end }}
{{- include "seamlog.needKeys" (list . $bucket.caSecret (list "ca.crt")) }}
{{- if and $bucket.secret (include "seamlog.online" .) }}
  {{- $data := (lookup "v1" "Secret" .Release.Namespace $bucket.secret).data | default dict }}
  {{- if not (regexMatch "(^| )(AWS|GOOGLE|AZURE)_" (keys $data | join " ")) }}
    {{- include "seamlog.refuse" (list "The namespace" .Release.Namespace "has no Secret"
      $bucket.secret "whose keys are variables such as AWS_ACCESS_KEY_ID. Create it first.") }}
  {{- end }}
{{- end }}

{{- if $bucket.url }}
apiVersion: v1
kind: ServiceAccount
metadata:
  name: bucket
  namespace: {{ quote .Release.Namespace }}
  annotations: {{ toJson $bucket.serviceAccount.annotations }}
automountServiceAccountToken: false
{{- end }}
