{{/* Renders the labels of the storage pods. Their name differs, so that the Services for clients do not select them. */}}
{{- define "stonecrop.storageLabels" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default .Chart.Name | trunc 55 | printf "%s-storage" | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{/* Renders a label selector for the pods of all roles. */}}
{{- define "stonecrop.allPods" -}}
{{- if int (.Values.storageNodes).replicas -}}
{{- $key := "app.kubernetes.io/name" -}}
{{- $names := list (get (include "stonecrop.labels" . | fromYaml) $key) (get (include "stonecrop.storageLabels" . | fromYaml) $key) -}}
matchLabels:
  app.kubernetes.io/instance: {{ .Release.Name | quote }}
matchExpressions:
  - {key: {{ $key }}, operator: In, values: {{ toJson $names }}}
{{- else -}}
matchLabels: {{- include "stonecrop.labels" . | nindent 2 }}
{{- end -}}
{{- end -}}

{{/* Renders a JSON list with the settings of each role that has pods. The first pod of the first creates the cluster. */}}
{{- define "stonecrop.groups" -}}
{{- $name := include "stonecrop.name" . }}
{{- $labels := include "stonecrop.labels" . }}
{{- $podKeys := list "resources" "priorityClassName" "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" }}
{{- $groups := list }}
{{- range $role := list "all" "metadata" "storage" }}
  {{- $group := dict "role" $role "name" $name "service" (print $name "-svc") "labels" $labels
    "replicas" (include "stonecrop.replicas" $ | int) "drivesPerNode" $.Values.drivesPerNode "persistence" (deepCopy $.Values.persistence) }}
  {{- range $podKeys }}{{ $_ := set $group . (index $.Values .) }}{{ end }}
  {{- if ne $role "all" }}
    {{- $own := get $.Values (print $role "Nodes") | default dict }}
    {{- /* Kubernetes appends 11 characters to the name of a StatefulSet, in a label of at most 63. */}}
    {{- $_ := set $group "name" (printf "%s-%s" (trunc 43 $name | trimSuffix "-") $role) }}
    {{- $_ := set $group "replicas" 0 }}
    {{- if $own.size }}{{ $_ := unset $group.persistence "initialSize" }}{{ end }}
    {{- range $key, $value := $own }}
      {{- $_ := set (has $key (list "size" "initialSize" "storageClass") | ternary $group.persistence $group) $key $value }}
    {{- end }}
    {{- if eq $role "storage" }}
      {{- $_ := set $group "service" (print $group.name "-svc") }}
      {{- $_ := set $group "labels" (include "stonecrop.storageLabels" $) }}
    {{- else }}
      {{- $_ := set $group "labels" (print $labels "\napp.kubernetes.io/component: metadata") }}
    {{- end }}
  {{- end }}
  {{- if int $group.replicas }}{{ $groups = append $groups $group }}{{ end }}
{{- end }}
{{- toJson $groups }}
{{- end -}}

{{/* Renders the disk URLs of a group as list items. Takes the root context, the group, and the name of its pods. */}}
{{- define "stonecrop.diskUrls" -}}
{{- $root := first . }}{{ $group := index . 1 }}
{{- $hosts := printf "http://%s.%s.%s.svc.%s:9000" (last .) $group.service $root.Release.Namespace $root.Values.clusterDomain }}
{{- range int $group.drivesPerNode | until }}
- "{{ if ne $root.Values.mode "standalone" }}{{ $hosts }}{{ end }}{{ $root.Values.mountPath }}-{{ . }}"
{{- end }}
{{- end -}}
