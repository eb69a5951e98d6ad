{{- include "draft.checkSections" . }}
{{- if .Values.console.enabled }}
{{- $service := dict "root" $ "name" "console" }}
# One pod, because an invitation works only at the console that made it.
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ .Release.Name }}-console
  labels: {{- include "draft.labels" $service | nindent 4 }}
spec:
  replicas: 1
  serviceName: {{ .Release.Name }}
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "draft.selector" $service | nindent 6 }}
  template: {{- include "draft.pod" $service | nindent 4 }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}-console
  labels: {{- include "draft.labels" $service | nindent 4 }}
spec:
  selector: {{- include "draft.selector" $service | nindent 4 }}
  ports:
    - {name: https, port: 2300, targetPort: https}
---
apiVersion: v1
kind: ConfigMap
metadata:
  name: {{ .Release.Name }}-context
  labels: {{- include "draft.labels" $service | nindent 4 }}
data:
  draft.yaml: |
    name: platform
    endpoint: {{ include "draft.nodes" (dict "root" $ "name" "blueprint" "format" "ADDRESS") }}
    tls:
      ca: /etc/draft/platform/ca.pem
      certificate: /etc/draft/platform/console.pem
      key: /etc/draft/platform/console.key
{{- end }}
