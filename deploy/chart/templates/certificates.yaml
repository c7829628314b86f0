{{- /* A certificate for each pod, and a Secret for each client. */}}
{{- $namespace := .Release.Namespace }}
{{- $tls := .Values.tls }}
{{- $secretOf := dict "admin" "admin" "monitor" "monitor" "client-1" "client" }}
{{- range .Values.applications }}
  {{- if regexMatch "^((metad|segd|router|client)(-[0-9]+)?|admin|monitor|ca|localhost)$" . }}
    {{- fail (print "applications: the cluster uses the name " . ". Choose another one.") }}
  {{- end }}
  {{- $_ := set $secretOf . (print "client-" .) }}
{{- end }}
{{- $holders := dict "client" (keys $secretOf | sortAlpha) }}
{{- range list "metad" "segd" "router" }}
  {{- $names := include "seamlog.holders" (list . (get $.Values .).replicas) }}
  {{- $_ := set $holders . (splitList " " $names) }}
{{- end }}
{{- $secrets := dict }}
{{- range $holder, $name := $secretOf }}
  {{- $file := include "seamlog.clientFile" (list $ $holder) }}
  {{- $_ := set $secrets $name (dict "client.toml" $file) }}
{{- end }}
{{- $annotations := dict }}

{{- if $tls.existingSecret }}
  {{- $keys := list "ca.crt" }}
  {{- range $holders }}{{ range . }}
    {{- $keys = concat $keys (list (print . ".crt") (print . ".key")) }}
  {{- end }}{{ end }}
  {{- include "seamlog.needKeys" (list $ $tls.existingSecret $keys) }}

{{- else if $tls.issuerRef }}
{{- range $role, $names := $holders }}{{ range $names }}
---
apiVersion: cert-manager.io/v1
kind: Certificate
metadata: { name: {{ . }}, namespace: {{ quote $namespace }} }
spec:
  secretName: {{ . }}-tls
  commonName: {{ . }}
  dnsNames: {{ include "seamlog.certifiedNames" (list $ $role .) }}
  usages: [digital signature, server auth, client auth]
  privateKey: { algorithm: ECDSA, size: 256, rotationPolicy: Always }
  issuerRef: {{ toJson $tls.issuerRef }}
{{- end }}{{ end }}

{{- else }}
  {{- if not (include "seamlog.online" .) }}
    {{- include "seamlog.refuse" (list
      "Helm cannot read the cluster here, so each rendering would replace the CA."
      "Use `helm install`, add --dry-run=server, or set tls.existingSecret or tls.issuerRef.") }}
  {{- end }}
  {{- $authorities := list }}{{ $bundle := "" }}{{ $digests := list }}
  {{- range $tls.authorities }}
    {{- $ca := "" }}
    {{- with (lookup "v1" "Secret" $namespace .).data }}
      {{- $ca = buildCustomCert (get . "tls.crt") (get . "tls.key") }}
    {{- else }}
      {{- $ca = genCAWithKey (print "Seamlog CA " (randAlphaNum 8)) 3650 (genPrivateKey "ecdsa") }}
    {{- end }}
    {{- $authorities = append $authorities $ca }}
    {{- $bundle = print $bundle $ca.Cert }}
    {{- $digests = append $digests (sha256sum $ca.Cert) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ . }}
  namespace: {{ quote $namespace }}
  annotations: { helm.sh/resource-policy: keep }
type: kubernetes.io/tls
immutable: true
data:
  tls.crt: {{ b64enc $ca.Cert }}
  tls.key: {{ b64enc $ca.Key }}
  {{- end }}

  {{- /* Pods get new files at different times, so old and new must trust each other. */}}
  {{- $annotations = dict "seamlog/authorities" (join " " $digests) }}
  {{- $client := lookup "v1" "Secret" $namespace "client" }}
  {{- with dig "metadata" "annotations" "seamlog/authorities" "" $client }}
    {{- $before := splitList " " . }}
    {{- if not (and (has (first $digests) $before) (has (first $before) $digests)) }}
      {{- include "seamlog.refuse" (list
        "tls.authorities: the pods would not trust each other. Replace a CA in three upgrades:"
        "{OLD,NEW}, then {NEW,OLD}, then {NEW}. If a CA's Secret was deleted, restore it from"
        "`helm get manifest`.") }}
    {{- end }}
  {{- end }}

  {{- range $role, $names := $holders }}
    {{- range $names }}
      {{- $key := genPrivateKey "ecdsa" }}
      {{- $dns := include "seamlog.certifiedNames" (list $ $role .) | fromJsonArray }}
      {{- $leaf := genSignedCertWithKey . nil $dns 365 (first $authorities) $key }}
      {{- $files := dict "ca.crt" $bundle (print . ".crt") $leaf.Cert (print . ".key") $leaf.Key }}
      {{- $_ := merge $secrets (dict (get $secretOf . | default (print $role "-tls")) $files) }}
    {{- end }}
  {{- end }}
{{- end }}

{{- range $name, $files := $secrets }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  namespace: {{ quote $namespace }}
  annotations: {{ toJson $annotations }}
data:
  {{- range $file, $text := $files }}
  {{ $file }}: {{ b64enc $text }}
  {{- end }}
{{- end }}
