{{- /* Kafka clients start at the Service `kafka`, and then dial each router by its own name. */}}

{{- define "seamlog.kafkaDomain" }}
{{- .Values.kafka.domain | default (include "seamlog.domain" .) }}
{{- end }}

{{- /*
Takes the root, a role and a holder. Gives the names in its certificate as a JSON list. Kafka
clients compare them with the host that they dial.
*/}}
{{- define "seamlog.certifiedNames" }}
{{- $ := first . }}{{ $role := index . 1 }}{{ $names := list (last .) $role }}
{{- if and (eq $role "router") (has $.Values.kafka.auth (list "sasl" "mtls")) }}
  {{- $names = append $names (print (last .) "." (include "seamlog.kafkaDomain" $)) }}
  {{- $names = append $names (print "kafka." (include "seamlog.domain" $)) }}
{{- end }}
{{- with and (eq $role "router") ($.Values.kafka.outside).logins $.Values.kafka.outside }}
  {{- if not .certSecret }}{{ $names = append $names (print (first $names) "." .domain) }}{{ end }}
{{- end }}
{{- toJson $names }}
{{- end }}

{{- $kafka := .Values.kafka }}
{{- if and (eq $kafka.service.type "LoadBalancer") (not $kafka.domain) }}
  {{- fail "Set kafka.domain: clients outside Kubernetes cannot resolve the default one." }}
{{- end }}
{{- range $key, $_ := include "seamlog.flat" .Values.router.settings | fromJson }}
  {{- if regexMatch `^kafka\.(auth|logins|listen|advertise|tls)` $key }}
    {{- fail (print "router.settings." $key " belongs to the chart. Use the values below kafka.") }}
  {{- else if and (hasPrefix "kafka." $key) (not $kafka.auth) }}
    {{- fail (print "Set kafka.auth, or remove router.settings." $key ".") }}
  {{- end }}
{{- end }}
{{- /* `--reuse-values` from 0.3.0 leaves out `outside` and `oidc`. */}}
{{- $outside := $kafka.outside | default dict }}
{{- if not $outside.logins }}
  {{- if or $outside.domain $outside.certSecret }}
    {{- fail "Set kafka.outside.logins, or remove the other values below kafka.outside." }}
  {{- end }}
{{- else if not (and $kafka.auth $outside.domain) }}
  {{- fail "Set kafka.auth and kafka.outside.domain: kafka.outside.logins needs both." }}
{{- else if and (has "token" $outside.logins) (not (.Values.oidc).issuer) }}
  {{- fail "Set oidc.issuer, or remove token from kafka.outside.logins." }}
{{- end }}
{{- include "seamlog.needKeys" (list . $outside.certSecret (list "tls.crt" "tls.key")) }}

{{- if $kafka.auth }}
apiVersion: v1
kind: Service
metadata: { name: kafka, namespace: {{ quote .Release.Namespace }} }
spec:
  selector: {{- include "seamlog.labels" "router" | nindent 4 }}
  ports: [{ name: kafka, protocol: TCP, port: 9092 }]
{{- range include "seamlog.holders" (list "router" .Values.router.replicas) | splitList " " }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ . }}
  namespace: {{ quote $.Release.Namespace }}
  annotations: {{ toJson $kafka.service.annotations }}
spec:
  type: {{ $kafka.service.type }}
  # The other routers send clients here as soon as this one answers them.
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: {{ . }} }
  ports: [{ name: kafka, protocol: TCP, port: 9092 }]
{{- if $outside.logins }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ . }}-outside
  namespace: {{ quote $.Release.Namespace }}
  annotations: {{ toJson (($outside.service).annotations | default dict) }}
spec:
  type: {{ ($outside.service).type | default "LoadBalancer" }}
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: {{ . }} }
  ports: [{ name: kafka, protocol: TCP, port: 9094 }]
{{- end }}
{{- end }}
{{- else if $kafka.domain }}
  {{- fail "Set kafka.auth, or remove kafka.domain." }}
{{- end }}
