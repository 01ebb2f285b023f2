{{- if not (has .Values.mode (list "distributed" "standalone")) }}
  {{- fail "mode must be distributed or standalone" }}
{{- end }}
{{- $groupKeys := list "replicas" "drivesPerNode" "size" "initialSize" "storageClass" "resources" "priorityClassName" "nodeSelector"
  "tolerations" "affinity" "topologySpreadConstraints" }}
{{- range $section := list "metadataNodes" "storageNodes" }}
  {{- $group := get $.Values $section | default dict }}
  {{- range $key, $_ := $group }}
    {{- if not (has $key $groupKeys) }}
      {{- fail (printf "%s.%s is not supported by this chart: use only %s" $section $key (join ", " $groupKeys)) }}
    {{- end }}
  {{- end }}
  {{- if lt (int $group.replicas) 0 }}{{ fail (printf "%s.replicas must not be negative" $section) }}{{ end }}
  {{- if int $group.replicas }}
    {{- if ne $.Values.mode "distributed" }}{{ fail (printf "%s requires mode distributed" $section) }}{{ end }}
    {{- if lt (int $group.drivesPerNode) 1 }}{{ fail (printf "%s.drivesPerNode must be at least 1" $section) }}{{ end }}
  {{- end }}
{{- end }}
{{- if eq .Values.mode "distributed" }}
  {{- $all := int .Values.replicas }}
  {{- $metadata := int (.Values.metadataNodes).replicas }}
  {{- $storage := int (.Values.storageNodes).replicas }}
  {{- if or (lt $all 0) (lt (add $all $metadata) 2) }}
    {{- fail "mode distributed requires at least 2 replicas, including those of metadataNodes" }}
  {{- end }}
  {{- if and (not $all) (not $storage) }}{{ fail "replicas must be at least 1, because metadataNodes store no shards" }}{{ end }}
  {{- if and (not $all) (not .Values.erasure) }}
    {{- fail "erasure is required if replicas is 0, because a metadata node does not know the drives of the other pods" }}
  {{- end }}
{{- end }}
{{- if include "stonecrop.isSet" (list .Values "role") }}
  {{- fail "environment and extraArgs cannot set the role, because they apply to all pods: use metadataNodes or storageNodes" }}
{{- end }}
{{- if lt (int .Values.drivesPerNode) 1 }}
  {{- fail "drivesPerNode must be at least 1" }}
{{- end }}
{{- if gt (int .Values.pools) 1 }}
  {{- fail "pools are not supported: increase replicas instead" }}
{{- end }}
{{- if and .Values.persistence.existingClaim (or (ne .Values.mode "standalone") (gt (int .Values.drivesPerNode) 1)) }}
  {{- fail "persistence.existingClaim requires mode standalone with one drive" }}
{{- end }}
{{- if and .Values.rootPassword (lt (len (include "stonecrop.text" .Values.rootPassword)) 8) }}
  {{- fail "rootPassword must have at least 8 characters" }}
{{- end }}
{{- $supported := dict
  "consoleIngress" (list "ingressClassName" "labels" "annotations" "path" "hosts" "tls")
  "networkPolicy" (list "allowExternal" "flavor" "egressEntities" "egress")
  "oidc" (list "configUrl" "clientId" "clientSecret" "existingClientSecretName" "existingClientIdKey" "existingClientSecretKey"
    "claimName" "scopes" "redirectUri" "comment") }}
{{- range $section, $keys := $supported }}
  {{- $values := get $.Values $section | default dict }}
  {{- range $key, $value := omit $values "enabled" }}
    {{- if and $values.enabled (or $value (kindIs "bool" $value)) (not (has $key $keys)) }}
      {{- fail (printf "%s.%s is not supported by this chart: use only %s" $section $key (join ", " $keys)) }}
    {{- end }}
  {{- end }}
{{- end }}
{{- if and (.Values.consoleIngress).enabled (not (has ((.Values.consoleIngress).path | default "/") (list "/" "/*"))) }}
  {{- fail "consoleIngress.path must be /: the console cannot move to another path" }}
{{- end }}
{{- if (.Values.networkPolicy).enabled }}
  {{- $policy := .Values.networkPolicy }}
  {{- if ne ($policy.flavor | default "kubernetes") "kubernetes" }}
    {{- fail "networkPolicy.flavor must be kubernetes: Cilium enforces that policy too" }}
  {{- end }}
  {{- if without ($policy.egressEntities | default list) "kube-apiserver" }}
    {{- fail "networkPolicy.egressEntities is not supported: the policy does not restrict outgoing connections" }}
  {{- end }}
  {{- if ($policy.egress).enabled }}
    {{- fail "networkPolicy.egress is not supported: the policy does not restrict outgoing connections" }}
  {{- end }}
  {{- if not (kindIs "bool" $policy.allowExternal) }}{{ fail "networkPolicy.allowExternal must be true or false, without quotes" }}{{ end }}
{{- end }}
{{- if (.Values.oidc).enabled }}
  {{- $oidc := .Values.oidc }}
  {{- if not (regexMatch `^(https://.|http://(localhost|127\.0\.0\.1)[:/])` ($oidc.configUrl | default "")) }}
    {{- fail "oidc.configUrl must be the https:// URL of the provider's discovery document" }}
  {{- end }}
  {{- if ne (empty $oidc.existingClientSecretName) (empty (or $oidc.existingClientIdKey $oidc.existingClientSecretKey)) }}
    {{- fail "oidc.existingClientSecretName must be set together with existingClientIdKey or existingClientSecretKey" }}
  {{- end }}
  {{- range $variable, $_ := $.Values.environment }}
    {{- if hasPrefix "MINIO_IDENTITY_OPENID_" $variable }}
      {{- fail (printf "environment.%s has no effect with oidc.enabled: use oidc, STONECROP_OIDC_POLICY or STONECROP_OIDC_USERINFO" $variable) }}
    {{- end }}
  {{- end }}
  {{- with $oidc.redirectUri }}
    {{- $url := urlParse . }}
    {{- if ne $url.path "/console/oidc/callback" }}
      {{- fail (printf "oidc.redirectUri must be %s://%s/console/oidc/callback: register that URI at the provider" $url.scheme $url.host) }}
    {{- end }}
    {{- $hosts := tpl (join "," ($.Values.consoleIngress).hosts) $ }}
    {{- if and ($.Values.consoleIngress).enabled (not (has $url.hostname (splitList "," $hosts))) }}
      {{- fail "oidc.redirectUri must be empty or name one of consoleIngress.hosts: a login returns to the host where it began" }}
    {{- end }}
  {{- end }}
{{- end }}
{{- range .Values.users }}
  {{- range omit . "accessKey" "secretKey" "existingSecret" "existingSecretKey" "policy" | keys }}
    {{- fail (printf "users: %s is not supported: use accessKey, secretKey, existingSecret, existingSecretKey and policy" .) }}
  {{- end }}
  {{- if ne (empty .existingSecret) (empty .existingSecretKey) }}
    {{- fail "users: existingSecret and existingSecretKey must be set together" }}
  {{- end }}
{{- end }}
{{- range list "svcaccts" "customCommands" }}
  {{- if get $.Values . }}{{ fail (printf "%s is not supported by this chart: use mc after the installation" .) }}{{ end }}
{{- end }}
