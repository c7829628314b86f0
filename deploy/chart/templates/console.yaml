{{- /* The console. Its pod has only the key of the client `monitor`, which no login uses. */}}

{{- define "seamlog.consolePod" }}
{{- $console := .Values.console }}
metadata:
  labels: {{- include "seamlog.labels" "console" | nindent 4 }}
  # The console reads its files only at its start.
  {{- $files := print (include "seamlog.consoleFile" .) (include "seamlog.loginFile" .) }}
  annotations: { seamlog/peers: {{ sha256sum $files | quote }} }
spec:
  containers:
    - name: console
      command:
        - seam
        - console
        {{- if ($console.login).clientId }}
        - --oidc=/etc/seamlog/login.toml
        {{- else }}
        - --read-only
        {{- end }}
        {{- if $console.certSecret }}
        - --tls-cert=/etc/seamlog/outside.crt
        - --tls-key=/etc/seamlog/outside.key
        {{- end }}
        - --config=/etc/seamlog/console.toml
        - --listen=0.0.0.0:7300
        {{- range $console.hosts }}
        - --allow-host={{ . }}
        {{- end }}
        {{- with $console.traceUrl }}
        - {{ print "--trace-url=" . | quote }}
        {{- end }}
        {{- if $console.tokenSecret }}
        - --token-file=/etc/seamlog/token
        {{- end }}
      {{- include "seamlog.container" (list . .Values.seam) | nindent 6 }}
      ports: [{ name: http, containerPort: 7300 }]
      readinessProbe: { tcpSocket: { port: http } }
      volumeMounts: [{ name: console-files, mountPath: /etc/seamlog }]
  volumes:
    - {{- include "seamlog.files" (list . "console") | nindent 6 }}
{{- end }}

{{- /* Each router knows only its own acks, so the console dials each through its own Service. */}}
{{- define "seamlog.consoleFile" -}}
routers = [
{{- range include "seamlog.holders" (list "router" .Values.router.replicas) | splitList " " }}
  { name = "{{ . }}", addr = "{{ . }}-quic.{{ include "seamlog.domain" $ }}:7000" },
{{- end }}
]
tls = { ca = "ca.crt", cert = "monitor.crt", key = "monitor.key" }
{{ include "seamlog.metadList" . }}
{{- end }}

{{- define "seamlog.loginFile" }}
{{- with and (.Values.console.login).clientId .Values.console.login -}}
issuer = {{ toJson ($.Values.oidc).issuer }}
audience = {{ toJson ($.Values.oidc).audience }}
client_id = {{ toJson .clientId }}
url = {{ toJson .url }}
{{- if .clientSecret }}
client_secret_file = "client-secret"
{{- end }}
{{- if ($.Values.oidc).caSecret }}
ca_file = "oidc-ca.crt"
{{- end }}
{{- end }}
{{- end }}

{{- if .Values.console.enabled }}
apiVersion: apps/v1
kind: Deployment
metadata: { name: console, namespace: {{ quote .Release.Namespace }} }
spec:
  selector:
    matchLabels: {{- include "seamlog.labels" "console" | nindent 6 }}
  template:
    {{- include "seamlog.pod" (list . .Values.seam (include "seamlog.consolePod" .)) | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata: { name: console, namespace: {{ quote .Release.Namespace }} }
spec:
  selector: {{- include "seamlog.labels" "console" | nindent 4 }}
  ports: [{ name: http, protocol: TCP, port: 7300 }]
{{- range include "seamlog.holders" (list "router" .Values.router.replicas) | splitList " " }}
---
apiVersion: v1
kind: Service
metadata: { name: {{ . }}-quic, namespace: {{ quote $.Release.Namespace }} }
spec:
  selector: { statefulset.kubernetes.io/pod-name: {{ . }} }
  ports: [{ name: quic, protocol: UDP, port: 7000 }]
{{- end }}
{{- end }}
