{{- /* No name points at a pod's own address, because DNS keeps that after the pod is gone. */ -}}
apiVersion: v1
kind: Service
metadata:
  name: router
  namespace: {{ quote .Release.Namespace }}
  annotations: {{ toJson .Values.router.service.annotations }}
spec:
  type: {{ .Values.router.service.type }}
  selector: {{- include "seamlog.labels" "router" | nindent 4 }}
  ports: [{ name: quic, protocol: UDP, port: 7000 }]
{{- range include "seamlog.holders" (list "metad" .Values.metad.replicas) | splitList " " }}
---
apiVersion: v1
kind: Service
metadata: { name: {{ . }}, namespace: {{ quote $.Release.Namespace }} }
spec:
  # A member becomes ready only after the others have reached it.
  publishNotReadyAddresses: true
  selector: { statefulset.kubernetes.io/pod-name: {{ . }} }
  ports: [{ name: tls, protocol: TCP, port: 7100 }]
{{- end }}
