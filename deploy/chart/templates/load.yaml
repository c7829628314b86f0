{{- /*
The template of a load. It never starts by itself: `kubectl create job NAME --from=cronjob/load`
runs it. A plain Job would run only once, and would block each upgrade that changes its pods.
*/}}

{{- define "seamlog.loadPod" }}
metadata:
  labels: {{- include "seamlog.labels" "load" | nindent 4 }}
spec:
  restartPolicy: Never
  containers:
    - name: load
      command:
        - loadgen
        - bench
        - --config=/etc/seamlog/seam.toml
        - --wait=2m
        - --run=$(JOB_UID)
        - --share=$(SHARE)/{{ .Values.load.pods }}
        - --json=-
        # A failed pod would end the others. `loadgen merge` gives the verdict.
        - --no-fail
        {{- if .Values.load.workload }}
        - --workload=/etc/load/workload.yaml
        {{- end }}
        {{- range .Values.load.args }}
        - {{ quote . }}
        {{- end }}
      {{- include "seamlog.container" (list . .Values.load) | nindent 6 }}
        - name: JOB_UID
          valueFrom:
            fieldRef: { fieldPath: "metadata.labels['batch.kubernetes.io/controller-uid']" }
        - name: SHARE
          valueFrom:
            fieldRef:
              fieldPath: "metadata.annotations['batch.kubernetes.io/job-completion-index']"
      workingDir: /etc/load
      volumeMounts:
        - { name: client-files, mountPath: /etc/seamlog }
        - { name: load-files, mountPath: /etc/load }
  volumes:
    - {{- include "seamlog.files" (list . "client") | nindent 6 }}
    - { name: load-files, configMap: { name: load } }
{{- end }}

{{- /* `--reuse-values` from 0.3.0 leaves the values without `load`. */}}
{{- if (.Values.load).pods }}
{{- $values := merge (dict) .Values.load (dict "podTemplate" dict) }}
apiVersion: v1
kind: ConfigMap
metadata: { name: load, namespace: {{ quote .Release.Namespace }} }
data:
  workload.yaml: {{ toJson (.Values.load.workload | default "") }}
  payload: {{ toJson (.Values.load.payload | default "") }}
---
apiVersion: batch/v1
kind: CronJob
metadata: { name: load, namespace: {{ quote .Release.Namespace }} }
spec:
  suspend: true
  schedule: "@yearly"
  jobTemplate:
    spec:
      completionMode: Indexed
      completions: {{ .Values.load.pods }}
      parallelism: {{ .Values.load.pods }}
      backoffLimit: 0
      template:
        {{- include "seamlog.pod" (list . $values (include "seamlog.loadPod" .)) | nindent 8 }}
{{- end }}
