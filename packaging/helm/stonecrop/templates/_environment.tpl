{{/* Renders the memory request in bytes, but at least the server's minimum of 256 MiB. Takes a Kubernetes quantity. */}}
{{- define "stonecrop.memory" -}}
{{- $quantity := include "stonecrop.text" . }}
{{- $number := regexFind `^[0-9]*\.?[0-9]+([eE][-+]?[0-9]+)?` $quantity }}
{{- $units := dict "" 1 "m" 1e-3 "k" 1e3 "M" 1e6 "G" 1e9 "T" 1e12 "Ki" 1024 "Mi" 1048576 "Gi" 1073741824 "Ti" 1099511627776 }}
{{- $unit := get $units (trimPrefix $number $quantity) }}
{{- if not (and $number $unit) }}{{ fail "resources.requests.memory must be a quantity such as 4Gi" }}{{ end }}
{{- mulf $number $unit | int64 | max 268435456 }}
{{- end -}}

{{/* Renders "true" if the operator has set a flag of the server. Takes the values and the flag's name. */}}
{{- define "stonecrop.isSet" -}}
{{- $values := first . }}
{{- $variable := last . | upper | replace "-" "_" | print "STONECROP_" }}
{{- if or (get ($values.environment | default dict) $variable) (toJson $values.extraArgs | contains (print "--" (last .))) }}true{{ end }}
{{- end -}}

{{/* Renders the hosts at which the console's Ingress serves plain HTTP. Fails if no browser could log in. */}}
{{- define "stonecrop.plainHosts" -}}
{{- $ingress := .Values.consoleIngress | default dict }}
{{- if $ingress.enabled }}
  {{- if include "stonecrop.isSet" (list .Values "trusted-proxies") }}
    {{- /* The proxy reports the scheme. It can have a certificate that the Ingress does not list. */}}
  {{- else if .Values.tls.enabled }}
    {{- if not $ingress.tls }}{{ fail "consoleIngress.tls is required with tls.enabled, or passwords would reach the Ingress unencrypted" }}{{ end }}
  {{- else if $ingress.tls }}
    {{- fail "consoleIngress.tls needs the address range of the ingress controller, such as environment.STONECROP_TRUSTED_PROXIES=10.42.0.0/16" }}
  {{- else }}
    {{- $hosts := tpl (join "," $ingress.hosts) . }}
    {{- if or (not $hosts) (contains "*" $hosts) }}{{ fail "consoleIngress.hosts must name each host that is served without TLS" }}{{ end }}
    {{- $hosts }}
  {{- end }}
{{- end }}
{{- end -}}

{{/* Renders the variables of the server. Those of `environment` take precedence. */}}
{{- define "stonecrop.environment" -}}
{{- $name := include "stonecrop.name" . }}
{{- $root := .Values.existingSecret | default $name }}
{{- $secrets := dict "STONECROP_ACCESS_KEY" (list $root "rootUser") "STONECROP_SECRET_KEY" (list $root "rootPassword") }}
{{- $values := dict "STONECROP_PLAIN_HTTP_HOST" (include "stonecrop.plainHosts" .) }}
{{- with ((.Values.resources).requests).memory }}
  {{- $_ := set $values "STONECROP_MEMORY" (include "stonecrop.memory" .) }}
{{- end }}
{{- if (.Values.oidc).enabled }}
  {{- $oidc := .Values.oidc }}
  {{- $existing := tpl ($oidc.existingClientSecretName | default "") . }}
  {{- $_ := set $values "STONECROP_OIDC_ISSUER" $oidc.configUrl }}
  {{- $_ := set $values "STONECROP_OIDC_POLICY_CLAIM" $oidc.claimName }}
  {{- $_ := set $values "STONECROP_OIDC_SCOPES" (join "," $oidc.scopes) }}
  {{- if $oidc.existingClientIdKey }}
    {{- $_ := set $secrets "STONECROP_OIDC_CLIENT_ID" (list $existing $oidc.existingClientIdKey) }}
  {{- else }}
    {{- $_ := set $values "STONECROP_OIDC_CLIENT_ID" (required "oidc needs clientId or existingClientIdKey" $oidc.clientId) }}
  {{- end }}
  {{- if $oidc.existingClientSecretKey }}
    {{- $_ := set $secrets "STONECROP_OIDC_CLIENT_SECRET" (list $existing $oidc.existingClientSecretKey) }}
  {{- else if $oidc.clientSecret }}
    {{- $_ := set $secrets "STONECROP_OIDC_CLIENT_SECRET" (list (print $name "-oidc") "clientSecret") }}
  {{- end }}
{{- end }}
{{- $all := dict }}
{{- range $variable, $place := $secrets }}
  {{- $_ := set $all $variable (dict "valueFrom" (dict "secretKeyRef" (dict "name" (first $place) "key" (last $place)))) }}
{{- end }}
{{- range $variable, $value := $values }}
  {{- if $value }}{{ $_ := set $all $variable (dict "value" (include "stonecrop.text" $value)) }}{{ end }}
{{- end }}
{{- /* The operator's variables come last, because `$(NAME)` expands only earlier ones. */}}
{{- range $variable, $source := $all }}
{{- if not (hasKey ($.Values.environment | default dict) $variable) }}
- {{ set $source "name" $variable | toJson }}
{{- end }}
{{- end }}
{{- range $variable, $value := .Values.environment }}
- {{ dict "name" $variable "value" (include "stonecrop.expanded" (list $ $value)) | toJson }}
{{- end }}
{{- end -}}
