{{- $name := include "stonecrop.name" . }}
{{- if not .Values.existingSecret }}
{{- $kept := (lookup "v1" "Secret" .Release.Namespace $name).data | default dict }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
  annotations:
    # The volumes outlive the release and require this secret.
    helm.sh/resource-policy: keep
data:
  {{- range $key, $length := dict "rootUser" 20 "rootPassword" 40 }}
  {{- $given := get $.Values $key | default "" }}
  {{- $stored := get $kept $key | b64dec }}
  {{- /* Earlier charts stored an unquoted number with an exponent, and the store starts only with that secret. */}}
  {{- if ne (toString $given) $stored }}{{ $stored = include "stonecrop.text" $given | default $stored }}{{ end }}
  {{ $key }}: {{ $stored | default (randAlphaNum $length) | b64enc | quote }}
  {{- end }}
---
{{- end }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-plan
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
data:
  plan.json: {{ include "stonecrop.plan" . | b64enc }}
{{- if and (.Values.oidc).enabled (.Values.oidc).clientSecret (not (.Values.oidc).existingClientSecretKey) }}
---
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}-oidc
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
data:
  clientSecret: {{ include "stonecrop.text" .Values.oidc.clientSecret | b64enc | quote }}
{{- end }}
