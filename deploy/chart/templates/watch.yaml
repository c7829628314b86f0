{{- /* The alerts and dashboards of deploy/watch. */}}
{{- if .Values.watch.prometheus }}
apiVersion: monitoring.coreos.com/v1
kind: PodMonitor
metadata:
  name: seamlog
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson .Values.watch.labels }}
spec:
  selector:
    matchLabels: { app.kubernetes.io/name: seamlog }
  podMetricsEndpoints:
    - port: metrics
      interval: 15s
      relabelings:
        - sourceLabels: [__meta_kubernetes_pod_label_app_kubernetes_io_component]
          targetLabel: job
          replacement: seamlog-$1
        # The name outlives a restart, and the address does not.
        - sourceLabels: [__meta_kubernetes_pod_name]
          targetLabel: instance
---
apiVersion: monitoring.coreos.com/v1
kind: PrometheusRule
metadata:
  name: seamlog
  namespace: {{ quote .Release.Namespace }}
  labels: {{ toJson .Values.watch.labels }}
spec: {{- .Files.Get "watch/rules.yaml" | nindent 2 }}
{{- end }}
{{- if .Values.watch.dashboards }}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: seamlog-dashboards
  namespace: {{ quote .Release.Namespace }}
  labels: {{ merge (deepCopy .Values.watch.labels) (dict "grafana_dashboard" "1") | toJson }}
data:
  {{- range $path, $bytes := .Files.Glob "watch/*.json" }}
  seamlog-{{ base $path }}: {{ toString $bytes | toJson }}
  {{- end }}
{{- end }}
