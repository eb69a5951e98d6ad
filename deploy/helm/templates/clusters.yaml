{{- include "draft.checkSections" . }}
{{- if not (dig "enabled" true .Values.blueprint) }}
{{- fail "Blueprint cannot be switched off, because every other service needs it: remove blueprint.enabled" }}
{{- end }}
{{- /* helm template does not print the notes. */}}
{{- range include "draft.warnings" . | fromJsonArray }}
# WARNING: {{ . }}
{{- end }}
# Gives each node its name. A node is ready only with a majority, so the names must come first.
apiVersion: v1
kind: Service
metadata:
  name: {{ .Release.Name }}
  labels: {{- include "draft.labels" (dict "root" $) | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- include "draft.selector" (dict "root" $) | nindent 4 }}
{{- range $name := list "blueprint" "catalyst" "draco" "drasi" }}
{{- $service := dict "root" $ "name" $name "replicated" true }}
{{- $values := include "draft.values" $service | fromYaml }}
{{- if or (eq $name "blueprint") $values.enabled }}
{{- include "draft.checkQuantity" (list (printf "%s.storage" $name) $values.storage) }}
{{- $running := lookup "apps/v1" "StatefulSet" $.Release.Namespace (printf "%s-%s" $.Release.Name $name) | dig "spec" "replicas" 0 | int }}
{{- if and (lt (int $values.replicas) $running) (ne (int $values.shrinkTo) (int $values.replicas)) }}
{{- fail (printf "%s has %d nodes, and stopping some may cost the majority. First run dctl cluster remove for each pod from %s-%s-%d on, then add --set %s.shrinkTo=%d" $name $running $.Release.Name $name (int $values.replicas) $name (int $values.replicas)) }}
{{- end }}
{{- if and $values.shrinkTo (lt (int $values.shrinkTo) (int $values.replicas)) }}
{{- fail (printf "%s.shrinkTo is less than %s.replicas, and would confirm a later mistake: remove it, or add --set %s.shrinkTo=%d" $name $name $name (int $values.replicas)) }}
{{- end }}
---
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $.Release.Name }}-{{ $name }}
  labels: {{- include "draft.labels" $service | nindent 4 }}
spec:
  serviceName: {{ $.Release.Name }}
  replicas: {{ $values.replicas }}
  podManagementPolicy: Parallel
  minReadySeconds: 10
  selector:
    matchLabels: {{- include "draft.selector" $service | nindent 6 }}
  template: {{- include "draft.pod" $service | nindent 4 }}
  volumeClaimTemplates:
    - metadata: {name: data}
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $values.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ quote $values.storage }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $.Release.Name }}-{{ $name }}
  labels: {{- include "draft.labels" $service | nindent 4 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels: {{- include "draft.selector" $service | nindent 6 }}
{{- end }}
{{- end }}
