{{- include "draft.checkSections" . }}
{{- if .Values.fuse.enabled }}
{{- include "draft.checkSection" (list "fuse.service" .Values.fuse.service) }}
{{- $service := dict "root" $ "name" "fuse" }}
# It keeps no data. But callers verify the name that it registers, and only a StatefulSet gives names.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}-fuse
  labels: {{- include "draft.labels" $service | nindent 4 }}
spec:
  replicas: {{ .Values.fuse.replicas }}
  serviceName: {{ .Release.Name }}
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "draft.selector" $service | nindent 6 }}
  template: {{- include "draft.pod" $service | nindent 4 }}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ .Release.Name }}-fuse
  labels: {{- include "draft.labels" $service | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "draft.selector" $service | nindent 6 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-entry
  labels: {{- include "draft.labels" $service | nindent 4 }}
  {{- with .Values.fuse.service.annotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  selector: {{- include "draft.selector" $service | nindent 4 }}
  {{- $known := include "draft.serviceKeys" . | fromYamlArray }}
  {{- range $key, $value := .Values.fuse.service }}
  {{- if has $key $known }}
  {{ $key }}: {{ toJson $value }}
  {{- end }}
  {{- end }}
{{- end }}
