{{- /* The settings files. They say where things are; `seamlog.arguments` has the rest. */}}

{{- define "seamlog.metadList" -}}
metad = [
{{- range include "seamlog.holders" (list "metad" .Values.metad.replicas) | splitList " " }}
  { name = "{{ . }}", addr = "{{ . }}.{{ include "seamlog.domain" $ }}:7100" },
{{- end }}
]
{{- end }}

{{- define "seamlog.serviceFile" -}}
metrics_listen = "0.0.0.0:{{ include "seamlog.metricsPort" . }}"
tls.ca = "/etc/seamlog/ca.crt"
{{- if ne . "router" }}
data_dir = "/data"
{{- end }}
{{- end }}

{{- /* Takes the root and a holder. Applications reach only the routers. */}}
{{- define "seamlog.clientFile" }}
{{- $ := first . }}{{ $name := last . -}}
routers = [{ name = "router", addr = "router.{{ include "seamlog.domain" $ }}:7000" }]
tls = { ca = "ca.crt", cert = "{{ $name }}.crt", key = "{{ $name }}.key" }
{{- if has $name (list "admin" "monitor") }}
{{ include "seamlog.metadList" $ }}
{{- end }}
{{ end }}

{{- $metad := include "seamlog.metadList" . }}
{{- $router := print (include "seamlog.serviceFile" "router") "\n" $metad }}
{{- $segd := print (include "seamlog.serviceFile" "segd") "\n" $metad -}}
apiVersion: v1
kind: ConfigMap
metadata: { name: seamlog, namespace: {{ quote .Release.Namespace }} }
data:
  metad.toml: |
    {{- include "seamlog.serviceFile" "metad" | nindent 4 }}
    {{- .Files.Get "access.toml" | splitList "first_rules" | first | trim | nindent 4 }}
    {{- range until (int .Values.metad.replicas) }}
    [[members]]
    id = {{ add1 . }}
    name = "metad-{{ add1 . }}"
    addr = "metad-{{ add1 . }}.{{ include "seamlog.domain" $ }}:7100"
    {{- end }}
    {{- if .Values.etcd.endpoints }}
    [etcd]
    endpoints = {{ toJson .Values.etcd.endpoints }}
    prefix = {{ include "seamlog.etcdPrefix" . | toJson }}
    {{- if .Values.etcd.caSecret }}
    ca = "/etc/seamlog/etcd-ca.crt"
    {{- end }}
    {{- if .Values.etcd.certSecret }}
    cert = "/etc/seamlog/etcd.crt"
    key = "/etc/seamlog/etcd.key"
    {{- end }}
    {{- with .Values.etcd.user }}
    user = {{ toJson . }}
    password_file = "/etc/seamlog/etcd-password"
    {{- end }}
    {{- end }}
  router.toml: |
    {{- $router | nindent 4 }}
  seam.toml: |
    {{- include "seamlog.clientFile" (list . "admin") | trim | nindent 4 }}
  monitor.toml: |
    {{- include "seamlog.clientFile" (list . "monitor") | trim | nindent 4 }}
  console.toml: |
    {{- include "seamlog.consoleFile" . | nindent 4 }}
  {{- with include "seamlog.loginFile" . }}
  login.toml: |
    {{- nindent 4 . }}
  {{- end }}
  segd.toml: |
    {{- $segd | nindent 4 }}
{{- if eq (include "seamlog.zoneSource" .) "file" }}
  {{- $found := false }}
  {{- range $node := (lookup "v1" "Node" "" "").items }}
  {{- with dig "metadata" "labels" $.Values.zoneLabel "" $node }}
  {{- $found = true }}
  segd-on-{{ $node.metadata.name }}.toml: |
    zone = {{ toJson . }}
    {{- $segd | nindent 4 }}
  router-on-{{ $node.metadata.name }}.toml: |
    zone = {{ toJson . }}
    {{- $router | nindent 4 }}
  {{- end }}
  {{- end }}
  {{- if not $found }}
    {{- include "seamlog.refuse" (list "zoneLabel: Helm sees no Kubernetes node with the label"
      (print .Values.zoneLabel ".") "Choose one from `kubectl get nodes --show-labels`."
      "`helm template` sees nodes only with --dry-run=server.") }}
  {{- end }}
{{- end }}
