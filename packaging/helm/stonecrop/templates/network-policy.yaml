{{- $name := include "stonecrop.name" . }}
{{- if (.Values.networkPolicy).enabled }}
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: {{ $name }}
  labels: {{- include "stonecrop.labels" . | nindent 4 }}
spec:
  podSelector: {{- include "stonecrop.allPods" . | nindent 4 }}
  policyTypes: [Ingress]
  ingress:
    - ports: [{port: 9000}, {port: 9001}, {port: 9002}]
      from:
        - podSelector: {{- include "stonecrop.allPods" . | nindent 12 }}
    - ports: [{port: 9000}, {port: 9001}]
      {{- if not .Values.networkPolicy.allowExternal }}
      from:
        - podSelector:
            matchLabels:
              {{ $name }}-client: "true"
        {{- /* MinIO's chart derives the label from this value alone. */}}
        {{- with .Values.nameOverride }}
        - podSelector:
            matchLabels:
              {{ . }}-client: "true"
        {{- end }}
      {{- end }}
{{- end }}
