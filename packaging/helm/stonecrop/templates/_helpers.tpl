{{- define "stonecrop.name" -}}
{{- $name := .Values.nameOverride | default .Chart.Name -}}
{{- $full := contains $name .Release.Name | ternary .Release.Name (printf "%s-%s" .Release.Name $name) -}}
{{- .Values.fullnameOverride | default $full | trunc 52 | trimSuffix "-" -}}
{{- end -}}

{{- define "stonecrop.labels" -}}
app.kubernetes.io/name: {{ .Values.nameOverride | default .Chart.Name | quote }}
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end -}}

{{- define "stonecrop.replicas" -}}
{{- eq .Values.mode "standalone" | ternary 1 (int .Values.replicas) -}}
{{- end -}}

{{/* Renders a value as text. Helm reads an unquoted number as a float, which it would print with an exponent. */}}
{{- define "stonecrop.text" -}}
{{- if and (kindIs "float64" .) (eq (floor .) .) }}
  {{- if ge (maxf . (mulf . -1)) 9007199254740992.0 }}{{ fail "an unquoted number has too many digits: put it in quotes" }}{{ end }}
  {{- printf "%.0f" . }}
{{- else if not (kindIs "invalid" .) }}
  {{- toString . }}
{{- end }}
{{- end -}}

{{/* Renders the spec of a volume claim. Takes a dict with persistence and size. */}}
{{- define "stonecrop.claim" -}}
accessModes: [{{ .persistence.accessMode }}]
{{- with .persistence.storageClass }}
storageClassName: {{ eq . "-" | ternary "" . | quote }}
{{- end }}
resources:
  requests:
    storage: {{ .size | quote }}
{{- end -}}

{{/* Renders a value as text, and expands references to the release in it. Takes the root context and the value. */}}
{{- define "stonecrop.expanded" -}}
{{- $text := include "stonecrop.text" (last .) }}
{{- /* Other braces are data, as in a password. */}}
{{- if regexMatch `\{\{.*(\.Release|\.Values|\.Chart|include |template ).*\}\}` $text }}{{ tpl $text (first .) }}{{ else }}{{ $text }}{{ end }}
{{- end -}}

{{/* Renders the buckets, users and policies as the --provision file. */}}
{{- define "stonecrop.plan" -}}
{{- $buckets := list }}{{ $users := list }}{{ $policies := list }}
{{- range .Values.buckets }}
  {{- if .purge }}{{ fail "buckets: purge is not supported, the chart deletes nothing" }}{{ end }}
  {{- $bucket := dict "name" .name "access" (.policy | default "none") }}
  {{- if .versioning }}{{ $_ := set $bucket "versioning" true }}{{ end }}
  {{- if .objectlocking }}{{ $_ := set $bucket "object_lock" true }}{{ end }}
  {{- $buckets = append $buckets $bucket }}
{{- end }}
{{- range .Values.policies }}
  {{- $statements := list }}
  {{- range .statements }}
    {{- /* Without a misspelled effect or condition, the statement would allow more than intended. */}}
    {{- range omit . "effect" "actions" "resources" "conditions" | keys }}
      {{- fail (printf "policies: a statement has the unknown field %s: use effect, actions, resources and conditions" .) }}
    {{- end }}
    {{- $statement := dict "Effect" (.effect | default "Allow") "Action" .actions }}
    {{- with .resources }}{{ $_ := set $statement "Resource" . }}{{ end }}
    {{- $conditions := dict }}
    {{- range .conditions }}
      {{- range $operator, $members := . }}
        {{- $_ := merge $conditions (dict $operator (printf "{%s}" $members | mustFromJson)) }}
      {{- end }}
    {{- end }}
    {{- if $conditions }}{{ $_ := set $statement "Condition" $conditions }}{{ end }}
    {{- $statements = append $statements $statement }}
  {{- end }}
  {{- $policies = append $policies (dict "name" .name "policy" (dict "Version" "2012-10-17" "Statement" $statements)) }}
{{- end }}
{{- range $index, $user := .Values.users }}
  {{- $key := dict "access_key" (required "users: each needs an accessKey" .accessKey | list $ | include "stonecrop.expanded") }}
  {{- if .existingSecret }}
    {{- $_ := set $key "secret_key_file" (printf "/etc/stonecrop/users/%d" $index) }}
  {{- else }}
    {{- $_ := set $key "secret_key" (required "users: each needs secretKey or existingSecret" .secretKey | include "stonecrop.text") }}
  {{- end }}
  {{- $names := .policy | default "" | splitList "," | compact }}
  {{- $users = append $users (dict "name" $key.access_key "keys" (list $key) "policies" $names) }}
{{- end }}
{{- dict "dialect" "minio" "buckets" $buckets "users" $users "policies" $policies | toJson }}
{{- end -}}
