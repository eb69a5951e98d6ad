{{/* The gRPC and HTTP port of each service. */}}
{{- define "draft.ports" -}}
blueprint: {grpc: 2221, http: 2321}
catalyst: {grpc: 2220, http: 2320}
draco: {grpc: 2230, http: 2330}
drasi: {grpc: 2240, http: 2340}
fuse: {grpc: 18000, http: 18001}
console: {grpc: 2200, http: 2300}
{{- end }}

{{/* A pod of a StatefulSet is POD.DOMAIN, so the certificate needs *.DOMAIN. */}}
{{- define "draft.domain" -}}
{{- if gt (len .Release.Name) 40 }}{{ fail "the release's name may have at most 40 characters" }}{{ end -}}
{{ .Release.Name }}.{{ .Release.Namespace }}.svc
{{- end }}

{{/* The keys of fuse.service that go into the spec of the entry port's Service. */}}
{{- define "draft.serviceKeys" -}}
[type, ports, loadBalancerSourceRanges, externalTrafficPolicy, internalTrafficPolicy, loadBalancerClass,
 loadBalancerIP, healthCheckNodePort, ipFamilyPolicy, sessionAffinity]
{{- end }}

{{/* Helm has lost the spelling of a number: 1.10 arrives as 1.1. */}}
{{- define "draft.tag" -}}
{{- if regexMatch "://|[:@][^/]*$" (toString .Values.image.repository) }}{{ fail "image.repository must have no scheme and no tag: put the tag in image.tag" }}{{ end -}}
{{- $tag := .Values.image.tag | default .Chart.AppVersion -}}
{{- if kindIs "float64" $tag -}}
{{- $tag = toJson $tag -}}
{{- if not (regexMatch "^[0-9]{1,15}$" $tag) }}{{ fail (printf "image.tag was read as the number %s: put it in quotes" $tag) }}{{ end -}}
{{- end -}}
{{ $tag }}
{{- end }}

{{/* A list in JSON of the values that have no effect. Refusing them, or giving them one, would break
the upgrade of an installation that has them. */}}
{{- define "draft.warnings" -}}
{{- $warnings := list -}}
{{- $known := append (include "draft.serviceKeys" . | fromYamlArray) "annotations" -}}
{{- $unused := dict "defaults" (list "enabled" "replicas" "storage" "url")
    "fuse" (list "shrinkTo" "storage" "storageClass" "url")
    "console" (list "replicas" "shrinkTo" "storage" "storageClass") -}}
{{- range $name := list "defaults" "blueprint" "catalyst" "draco" "drasi" "fuse" "console" -}}
  {{- $values := get $.Values $name | default dict -}}
  {{- range $key, $_ := $values.service -}}
    {{- if not (and (eq $name "fuse") (has $key $known)) -}}
      {{- $warnings = append $warnings (printf "%s.service.%s has no effect. Only fuse.service has, with %s." $name (regexReplaceAll "[^ -~]" $key "?") (join ", " $known)) -}}
    {{- end -}}
  {{- end -}}
  {{- range $key := get $unused $name | default (list "url") -}}
    {{- if hasKey $values $key -}}
      {{- $advice := ternary (printf "Set %s for each service that takes it." $key) "Remove it." (eq $name "defaults") -}}
      {{- $warnings = append $warnings (printf "%s.%s has no effect. %s" $name $key $advice) -}}
    {{- end -}}
  {{- end -}}
{{- end -}}
{{- if kindIs "float64" .Values.image.tag -}}
  {{- $warnings = append $warnings (printf "image.tag was read as a number, and the tag is %q. Put it in quotes." (include "draft.tag" .)) -}}
{{- end -}}
{{- toJson $warnings -}}
{{- end }}

{{/* Helm removes a key without a value together with all its defaults. Each template begins with this,
because their order is not defined. */}}
{{- define "draft.checkSections" -}}
{{- range $name := list "image" "secrets" "defaults" "blueprint" "catalyst" "draco" "drasi" "fuse" "console" -}}
{{- include "draft.checkSection" (list $name (get $.Values $name)) -}}
{{- end -}}
{{- end }}

{{/* Takes (list KEY VALUE). */}}
{{- define "draft.checkSection" -}}
{{- if not (kindIs "map" (last .)) -}}
{{- fail (printf "%s has no value, which removes its defaults: delete the line \"%s:\", or put keys below it" (first .) (first . | splitList "." | last)) -}}
{{- end -}}
{{- end }}

{{/* Takes (list KEY VALUE). Kubernetes would refuse the value too, but name only a regular expression. */}}
{{- define "draft.checkQuantity" -}}
{{- $value := last . | toString | trim -}}
{{- if not (regexMatch "^[+]?([0-9]+[.]?[0-9]*|[.][0-9]+)([KMGTPE]i|[numkMGTPE]|[eE][-+]?[0-9]+)?$" $value) -}}
{{- fail (printf "%s is %q, which is not a quantity of Kubernetes: write it like 20Gi, 512Mi or 20G, or 100m for cpu" (first .) $value) -}}
{{- end -}}
{{- end }}

{{/* The following take (dict "root" $ "name" SERVICE). */}}

{{/* These labels can never change, so they hold no version. */}}
{{- define "draft.selector" -}}
app.kubernetes.io/name: draft
app.kubernetes.io/instance: {{ .root.Release.Name | quote }}
{{- with .name }}
app.kubernetes.io/component: {{ . }}
{{- end }}
{{- end }}

{{- define "draft.labels" -}}
{{ include "draft.selector" . }}
app.kubernetes.io/version: {{ .root.Chart.AppVersion | quote }}
app.kubernetes.io/managed-by: {{ .root.Release.Service }}
{{- end }}

{{/* The first three nodes, as "format" makes them of pod and address. The list does not change when a
cluster grows: later nodes join through these, and clients learn of the others. */}}
{{- define "draft.nodes" -}}
{{- $port := (get (include "draft.ports" . | fromYaml) .name).grpc -}}
{{- $nodes := list -}}
{{- range $i := until (min 3 (get .root.Values .name).replicas | int) -}}
{{- $pod := printf "%s-%s-%d" $.root.Release.Name $.name $i -}}
{{- $address := printf "%s.%s:%v" $pod (include "draft.domain" $.root) $port -}}
{{- $nodes = append $nodes ($.format | replace "POD" $pod | replace "ADDRESS" $address) -}}
{{- end -}}
{{- join "," $nodes -}}
{{- end }}

{{/* The service's values over the defaults. */}}
{{- define "draft.values" -}}
{{- mergeOverwrite (deepCopy .root.Values.defaults) (deepCopy (get .root.Values .name)) | toYaml -}}
{{- end }}

{{- define "draft.environment" -}}
{{- $holder := ternary "console" "machine" (eq .name "console") -}}
DRAFT_SERVICE_ENV: production
{{- /* Not the volume's root, which has lost+found and belongs to root. */}}
DRAFT_SERVICE_DATA_DIRECTORY: /data/{{ .name }}
DRAFT_SERVICE_ENTRYPOINT: {{ include "draft.nodes" (dict "root" .root "name" "blueprint" "format" "https://ADDRESS") }}
DRAFT_SERVICE_NETWORK_BIND_ADDRESS: 0.0.0.0
DRAFT_SERVICE_NETWORK_TLS_CA: /etc/draft/platform/ca.pem
DRAFT_SERVICE_NETWORK_TLS_CERTIFICATE: /etc/draft/platform/{{ $holder }}.pem
DRAFT_SERVICE_NETWORK_TLS_KEY: /etc/draft/platform/{{ $holder }}.key
{{- /* Browsers come to the console with an invitation. */}}
DRAFT_SERVICE_NETWORK_TLS_CLIENT_REQUIRED: {{ ne .name "console" | quote }}
DRAFT_SERVICE_NETWORK_PEERS: draft-machine
DRAFT_SERVICE_NETWORK_OPERATORS: operator,console
DRAFT_SERVICE_NETWORK_OPERATOR_LOOPBACK: never
DRAFT_SERVICE_NETWORK_INTERNAL_HOST: $(POD_NAME).{{ include "draft.domain" .root }}
{{- if .replicated }}
DRAFT_RAFT_NODE_ID: $(POD_NAME)
DRAFT_RAFT_HOST: $(POD_NAME).{{ include "draft.domain" .root }}
DRAFT_RAFT_MEMBERS: {{ include "draft.nodes" (dict "root" .root "name" .name "format" "POD@ADDRESS") }}
DRAFT_RAFT_JOIN: auto
DRAFT_RAFT_SCHEME: https
DRAFT_RAFT_SECRET_FILE: /etc/draft/platform/{{ .name }}.secret
{{- end }}
{{- if and .root.Values.catalyst.enabled (has .name (list "blueprint" "draco" "drasi")) }}
DRAFT_BROKERS_CATALYST_URL: {{ include "draft.nodes" (dict "root" .root "name" "catalyst" "format" "https://ADDRESS") }}
{{- end }}
{{- if eq .name "catalyst" }}
DRAFT_CATALYST_REPLICATED: "true"
DRAFT_CATALYST_DEVICES_SECRET: /etc/draft/platform/devices.secret
{{- else if eq .name "draco" }}
DRAFT_DRACO_KEYS: /etc/draft/draco-keys
{{- else if eq .name "fuse" }}
DRAFT_FUSE_LISTENER_ADDRESS: 0.0.0.0
DRAFT_FUSE_ACME_SECRET_FILE: /etc/draft/acme-key/acme.secret
DRAFT_FUSE_HAPROXY_ENABLED: "true"
DRAFT_FUSE_HAPROXY_STOP: "true"
DRAFT_SERVICE_DRAIN_DELAY: 5s
{{- else if eq .name "console" }}
DRAFT_SERVICE_CONSOLE_URL: {{ .root.Values.console.url | quote }}
{{- end }}
{{- end }}

{{/* Merges the map "from" into the map "into". null removes a key. Lists are replaced, except those
whose items have names: there an item replaces the one of its name, or is appended. A container is
merged rather than replaced, and one without a name is the first. */}}
{{- define "draft.merge" -}}
{{- range $key, $value := .from -}}
{{- $old := get $.into $key -}}
{{- if kindIs "invalid" $value -}}
  {{- $_ := unset $.into $key -}}
{{- else if and (kindIs "map" $value) (kindIs "map" $old) -}}
  {{- include "draft.merge" (dict "into" $old "from" $value) -}}
{{- else if and (has $key (list "containers" "env" "ports" "volumes" "volumeMounts")) (kindIs "slice" $old) -}}
  {{- $id := ternary "mountPath" "name" (eq $key "volumeMounts") -}}
  {{- range $item := $value -}}
    {{- $name := get $item $id | default (ternary (first $old).name "" (eq $key "containers")) -}}
    {{- $items := list -}}
    {{- $found := false -}}
    {{- range $present := $old -}}
      {{- if and $name (eq (get $present $id) $name) -}}
        {{- $found = true -}}
        {{- if eq $key "containers" -}}
          {{- include "draft.merge" (dict "into" $present "from" $item) -}}
        {{- else -}}
          {{- $present = $item -}}
        {{- end -}}
      {{- end -}}
      {{- $items = append $items $present -}}
    {{- end -}}
    {{- $old = ternary $items (append $items $item) $found -}}
  {{- end -}}
  {{- $_ := set $.into $key $old -}}
{{- else -}}
  {{- $_ := set $.into $key $value -}}
{{- end -}}
{{- end -}}
{{- end }}

{{/* The template of a service's pods, with the user's changes. It also takes "replicated". */}}
{{- define "draft.pod" -}}
{{- $pod := include "draft.plainPod" . | fromYaml -}}
{{- with $pod.Error }}{{ fail . }}{{ end -}}
{{- range list .root.Values.defaults (get .root.Values .name) -}}
{{- include "draft.merge" (dict "into" $pod "from" (.podTemplate | default dict | toYaml | fromYaml)) -}}
{{- end -}}
{{- toYaml $pod -}}
{{- end }}

{{/* helm upgrade --reuse-values brings no new defaults, so every value may be absent. */}}
{{- define "draft.plainPod" -}}
{{- $root := .root -}}
{{- $values := include "draft.values" . | fromYaml -}}
{{- $ports := get (include "draft.ports" . | fromYaml) .name -}}
{{- $holder := ternary "console" "machine" (eq .name "console") -}}
{{- range $kind := list "requests" "limits" -}}
{{- range $key, $value := get ($values.resources | default dict) $kind | default dict -}}
{{- if $value }}{{ include "draft.checkQuantity" (list (printf "resources.%s.%s of %s" $kind $key $.name) $value) }}{{ end -}}
{{- end -}}
{{- end -}}
{{- $files := list "ca.pem" (printf "%s.pem" $holder) (printf "%s.key" $holder) -}}
{{- if .replicated }}{{ $files = append $files (printf "%s.secret" .name) }}{{ end -}}
{{- if eq .name "catalyst" }}{{ $files = append $files "devices.secret" }}{{ end -}}
metadata:
  labels: {{- include "draft.labels" . | nindent 4 }}
  {{- with $values.podAnnotations }}
  annotations: {{- toYaml . | nindent 4 }}
  {{- end }}
spec:
  automountServiceAccountToken: false
  # A Service "draft-fuse" would set DRAFT_FUSE_PORT and the like, which look like our keys.
  enableServiceLinks: false
  terminationGracePeriodSeconds: 45
  securityContext:
    runAsNonRoot: true
    runAsUser: 65532
    runAsGroup: 65532
    fsGroup: 65532
    fsGroupChangePolicy: OnRootMismatch
    seccompProfile: {type: RuntimeDefault}
  {{- with $root.Values.image.pullSecrets }}
  imagePullSecrets:
    {{- range . }}
    - name: {{ quote . }}
    {{- end }}
  {{- end }}
  {{- with $values.nodeSelector }}
  nodeSelector: {{- toYaml . | nindent 4 }}
  {{- end }}
  {{- with $values.tolerations }}
  tolerations: {{- toYaml . | nindent 4 }}
  {{- end }}
  affinity:
    {{- if $values.affinity }}
    {{- toYaml $values.affinity | nindent 4 }}
    {{- else }}
    podAntiAffinity:
      preferredDuringSchedulingIgnoredDuringExecution:
        - weight: 100
          podAffinityTerm:
            topologyKey: kubernetes.io/hostname
            labelSelector:
              matchLabels: {{- include "draft.selector" . | nindent 16 }}
    {{- end }}
  containers:
    - name: {{ .name }}
      image: {{ printf "%s:%v" (required "set image.repository to where you have pushed the image" $root.Values.image.repository) (include "draft.tag" $root) | quote }}
      imagePullPolicy: {{ $root.Values.image.pullPolicy }}
      command: [/usr/bin/{{ .name }}]
      {{- if eq .name "console" }}
      workingDir: /etc/draft/context # for kubectl exec … dctl
      {{- end }}
      env:
        - name: POD_NAME
          valueFrom: {fieldRef: {fieldPath: metadata.name}}
        {{- $environment := include "draft.environment" . | fromYaml }}
        {{- range $name, $value := $values.env }}
        {{- /* Helm reads 1000000 as 1e+06. */}}
        {{- $_ := set $environment $name (ternary $value (toJson $value) (kindIs "string" $value)) }}
        {{- end }}
        {{- range $name, $value := $environment }}
        - {name: {{ quote $name }}, value: {{ quote $value }}}
        {{- end }}
      ports:
        - {name: grpc, containerPort: {{ $ports.grpc }}}
        - {name: https, containerPort: {{ $ports.http }}}
      # Without a majority no node is ready, and a restart would not help. So liveness is /livez.
      startupProbe:
        httpGet: {scheme: HTTPS, port: https, path: /livez}
        periodSeconds: 2
        timeoutSeconds: 2
        failureThreshold: 900
      livenessProbe:
        httpGet: {scheme: HTTPS, port: https, path: /livez}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {scheme: HTTPS, port: https, path: /readyz}
        {{- if or .replicated (and (eq .name "fuse") (gt (int $values.replicas) 1)) }}
        # A rollout stops the next pod when this one is ready. By then its name must have the new address.
        initialDelaySeconds: {{ add 5 (dig "dnsCacheSeconds" 30 $root.Values.AsMap) }}
        {{- end }}
        periodSeconds: 5
        timeoutSeconds: 3
      resources: {{- toYaml $values.resources | nindent 8 }}
      securityContext:
        allowPrivilegeEscalation: false
        readOnlyRootFilesystem: true
        capabilities: {drop: [ALL]}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tmp, mountPath: /tmp}
        - {name: platform, mountPath: /etc/draft/platform, readOnly: true}
        {{- if eq .name "draco" }}
        - {name: draco-keys, mountPath: /etc/draft/draco-keys, readOnly: true}
        {{- else if eq .name "fuse" }}
        - {name: draft-acme, mountPath: /etc/draft/acme-key, readOnly: true}
        {{- else if eq .name "console" }}
        - {name: context, mountPath: /etc/draft/context, readOnly: true}
        {{- end }}
        {{- with $values.volumeMounts }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {}}
    {{- if not .replicated }}
    - {name: data, emptyDir: {}}
    {{- end }}
    - name: platform
      secret:
        secretName: {{ $root.Values.secrets.platform | default (printf "%s-platform" $root.Release.Name) | quote }}
        defaultMode: 288 # 0440
        items:
          {{- range $files }}
          - {key: {{ . }}, path: {{ . }}}
          {{- end }}
    {{- if eq .name "draco" }}
    - name: draco-keys
      secret:
        secretName: {{ $root.Values.secrets.dracoKeys | default (printf "%s-draco-keys" $root.Release.Name) | quote }}
        defaultMode: 288
    {{- else if eq .name "fuse" }}
    - name: draft-acme
      secret:
        secretName: {{ $root.Values.secrets.platform | default (printf "%s-platform" $root.Release.Name) | quote }}
        defaultMode: 288
        optional: true # only automatic certificates need it
        items: [{key: acme.secret, path: acme.secret}]
    {{- else if eq .name "console" }}
    - name: context
      configMap: {name: {{ $root.Release.Name }}-context}
    {{- end }}
    {{- with $values.volumes }}
    {{- toYaml . | nindent 4 }}
    {{- end }}
{{- end }}
