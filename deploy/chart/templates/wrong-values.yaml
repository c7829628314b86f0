{{- /* Refuses the wrong values that the schema cannot express. It renders nothing. */}}

{{- /* Takes the root, the name of a Secret, and the keys that it must have. */}}
{{- define "seamlog.needKeys" }}
{{- $ := first . }}{{ $name := index . 1 }}
{{- if and $name (include "seamlog.online" $) }}
  {{- $data := (lookup "v1" "Secret" $.Release.Namespace $name).data | default dict }}
  {{- range last . }}
    {{- if not (hasKey $data .) }}
      {{- include "seamlog.refuse" (list "The namespace" $.Release.Namespace "has no Secret" $name
        "with the key" (print . ".") "Create the Secret or add the key first.") }}
    {{- end }}
  {{- end }}
{{- end }}
{{- end }}

{{- define "seamlog.isBelow2Gi" }}
{{- $units := dict "M" 1e6 "G" 1e9 "T" 1e12 "Mi" 0x1p20 "Gi" 0x1p30 "Ti" 0x1p40 }}
{{- $bytes := mulf (regexFind "^[0-9.]+" .) (get $units (regexFind "[MGT]i?" .)) }}
{{- if lt $bytes (mulf 2 $units.Gi) }}true{{ end }}
{{- end }}

{{- if regexMatch "[:@][^/]*$" .Values.image.repository }}
  {{- fail "image.repository takes no tag or digest. Move that to image.tag." }}
{{- end }}
{{- if not (has (.Values.env.SEAM_LOG_FORMAT | default "text") (list "text" "json")) }}
  {{- fail "Set env.SEAM_LOG_FORMAT to text or json." }}
{{- end }}

{{- if include "seamlog.isBelow2Gi" .Values.segd.storage.size }}
  {{- include "seamlog.refuse" (list "Set segd.storage.size to 2Gi or more. A node needs room for"
    "its journal and for whole segments, because retention deletes only sealed ones.") }}
{{- end }}
{{- if include "seamlog.hasJournalVolume" .Values.segd }}
  {{- if include "seamlog.isBelow2Gi" .Values.segd.journal.size }}
    {{- include "seamlog.refuse" (list "Set segd.journal.size to 2Gi or more, and best to 8Gi."
      "The journal takes only an eighth of its volume, and a small one slows writers down.") }}
  {{- end }}
{{- end }}

{{- $tls := .Values.tls }}
{{- if and $tls.existingSecret $tls.issuerRef }}
  {{- fail "Set only one of tls.existingSecret and tls.issuerRef." }}
{{- else if and (or $tls.issuerRef $tls.caConfigMap) (not $tls.issuerRef.name) }}
  {{- fail "Set tls.issuerRef.name: tls.issuerRef and tls.caConfigMap need it." }}
{{- else if regexMatch "^(admin|monitor|client(-.*)?)$" $tls.existingSecret }}
  {{- fail "tls.existingSecret: the chart writes the Secrets of clients. Choose another name." }}
{{- end }}

{{- $metad := include "seamlog.flat" .Values.metad.settings | fromJson }}
{{- $admins := dig "access.admins" (list "admin") $metad }}
{{- if not (and (kindIs "slice" $admins) (has "admin" $admins)) }}
  {{- fail "metad.settings.access.admins must list admin, because the chart's Jobs act as it." }}
{{- end }}

{{- with .Values.etcd }}
  {{- if not .endpoints }}
    {{- if compact (values .) }}
      {{- fail "Set etcd.endpoints, or remove the other values below etcd." }}
    {{- else if eq (mod $.Values.metad.replicas 2) 0 }}
      {{- fail "metad.replicas must be odd, because the members need a majority. Use 3 or 5." }}
    {{- end }}
  {{- else if ne (empty .user) (empty .passwordSecret) }}
    {{- fail "Set both etcd.user and etcd.passwordSecret, or neither." }}
  {{- else if and .certSecret (not .caSecret) }}
    {{- fail "Set etcd.caSecret: etcd.certSecret needs it." }}
  {{- end }}
  {{- range .endpoints }}
    {{- if eq (hasPrefix "https" .) (empty $.Values.etcd.caSecret) }}
      {{- fail "etcd.endpoints: use https with etcd.caSecret, and http without it." }}
    {{- end }}
  {{- end }}
  {{- include "seamlog.needKeys" (list $ .caSecret (list "ca.crt")) }}
  {{- include "seamlog.needKeys" (list $ .certSecret (list "tls.crt" "tls.key")) }}
  {{- include "seamlog.needKeys" (list $ .passwordSecret (list "password")) }}
{{- end }}

{{- /* `--reuse-values` from 0.3.0 leaves these values out. */}}
{{- $oidc := .Values.oidc | default dict }}
{{- $login := .Values.console.login | default dict }}
{{- if and (compact (values $oidc)) (not (and $oidc.issuer $oidc.audience)) }}
  {{- fail "Set both oidc.issuer and oidc.audience, or remove the values below oidc." }}
{{- else if and (compact (values $login)) (not (and $login.clientId $login.url $oidc.issuer)) }}
  {{- fail "Set console.login.clientId, console.login.url and oidc.issuer: a login needs all." }}
{{- else if and $login.clientId .Values.console.tokenSecret }}
  {{- fail "Remove console.tokenSecret: with console.login, people log in as themselves." }}
{{- end }}
{{- include "seamlog.needKeys" (list . $oidc.caSecret (list "ca.crt")) }}
{{- include "seamlog.needKeys" (list . $login.clientSecret (list "secret")) }}
{{- include "seamlog.needKeys" (list . .Values.console.certSecret (list "tls.crt" "tls.key")) }}

{{- $single := "id|name|zone|host|advertise|data_dir|journal_volume|(metrics_)?listen" }}
{{- $single = print $single "|oidc\\.(issuer|audience|ca_file)" }}
{{- $owned := print "^(" $single "|bucket\\.url|(tls|metad|members|kafka\\.listeners)(\\..*)?)$" }}
{{- range $tier := list "metad" "segd" "router" }}
  {{- $values := get $.Values $tier }}
  {{- $tooMany := gt (int $values.replicas) (int $tls.maxReplicas) }}
  {{- if and $tooMany (or $tls.existingSecret $tls.issuerRef) }}
    {{- fail (print $tier ".replicas exceeds tls.maxReplicas. Raise that too.") }}
  {{- end }}

  {{- /* settings.txt is the generated page of settings, with all present and retired keys. */}}
  {{- $rows := $.Files.Get "settings.txt" }}
  {{- range $key, $value := include "seamlog.flat" $values.settings | fromJson }}
    {{- $place := print $tier ".settings." $key }}
    {{- $row := print "\n\\| `" (regexQuoteMeta $key) "` \\| [a-z, ]*" $tier "[a-z, ]* \\|" }}
    {{- $isLease := and $.Values.etcd.endpoints (eq $key "etcd.lease_s") }}
    {{- if or (regexMatch $owned $key) (and (hasPrefix "etcd." $key) (not $isLease)) }}
      {{- fail (print $place " belongs to the chart. Remove it, and see `helm show values`.") }}
    {{- else if and (hasPrefix "oidc." $key) (not $oidc.issuer) }}
      {{- fail (print "Set oidc.issuer, or remove " $place ".") }}
    {{- else if not (regexMatch $row $rows) }}
      {{- fail (print $place " is no setting. Choose one from docs/reference/settings.md.") }}
    {{- else if regexMatch (print $row " [0-9]+ \\|") $rows }}
      {{- if not (regexMatch `^"?[0-9]+([KMGT]iB|ms|[smhd])?"?$` (toJson $value)) }}
        {{- fail (print $place " takes a whole number. Write it like 100, 64MiB or 5s.") }}
      {{- end }}
    {{- end }}
  {{- end }}

  {{- $live := lookup "apps/v1" "StatefulSet" $.Release.Namespace $tier }}
  {{- $before := dig "metadata" "annotations" dict $live }}
  {{- $now := include "seamlog.record" (list $ $tier) | fromYaml }}
  {{- if hasKey $before "seamlog/fixed" }}
    {{- if ne (get $before "seamlog/etcd-prefix") (get $now "seamlog/etcd-prefix") }}
      {{- include "seamlog.refuse" (list "metad's log cannot move into etcd, out of it, or to"
        "another prefix. Keep the values below etcd that `helm get values` shows.") }}
    {{- end }}
    {{- $hadJournal := hasKey (get $before "seamlog/fixed" | fromJson) "journal.size" }}
    {{- if ne $hadJournal (hasKey (get $now "seamlog/fixed" | fromJson) "journal.size") }}
      {{- include "seamlog.refuse" (list "segd: journal.enabled must stay" (print $hadJournal ",")
        "because a StatefulSet cannot change its volumes. See \"Give the journal a volume\" in"
        "docs/install/kubernetes.md.") }}
    {{- end }}
    {{- range $key, $value := get $before "seamlog/fixed" | fromJson }}
      {{- if ne $value (get (get $now "seamlog/fixed" | fromJson) $key) }}
        {{- include "seamlog.refuse" (list (print $tier ":") $key "must stay"
          (print (quote $value) ".") "See \"Values that stay\" in docs/install/kubernetes.md.") }}
      {{- end }}
    {{- end }}
  {{- end }}
{{- end }}
