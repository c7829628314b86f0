{{- /* The pod for an operator's commands. It also serves the metrics of topics and groups. */}}

{{- define "seamlog.seamPod" }}
{{- $port := include "seamlog.metricsPort" "seam" }}
metadata:
  labels: {{- include "seamlog.labels" "seam" | nindent 4 }}
  {{- if .Values.etcd.endpoints }}
  annotations: { seamlog/members: {{ quote .Values.metad.replicas }} }
  {{- end }}
spec:
  # `seam metrics` has no state and no handler for SIGTERM, so as process 1 it ignores the signal.
  terminationGracePeriodSeconds: 1
  containers:
    - name: seam
      command:
        - seam
        - metrics
        - --config=/etc/seamlog/monitor.toml
        - --listen=0.0.0.0:{{ $port }}
        - --wait=forever
      {{- include "seamlog.container" (list . .Values.seam) | nindent 6 }}
        - { name: SEAM_CONFIG, value: /etc/seamlog/seam.toml }
      ports: [{ name: metrics, containerPort: {{ $port }} }]
      volumeMounts: [{ name: client-files, mountPath: /etc/seamlog }]
  volumes:
    - {{- include "seamlog.files" (list . "client") | nindent 6 }}
{{- end -}}

apiVersion: apps/v1
kind: Deployment
metadata: { name: seam, namespace: {{ quote .Release.Namespace }} }
spec:
  selector:
    matchLabels: {{- include "seamlog.labels" "seam" | nindent 6 }}
  template:
    {{- include "seamlog.pod" (list . .Values.seam (include "seamlog.seamPod" .)) | nindent 4 }}
