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
  {{ $key }}: {{ get $.Values $key | default (get $kept $key | b64dec) | default (randAlphaNum $length) | toString | b64enc | quote }}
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
