{{- $name := include "stonecrop.name" . }}
{{- if and .Values.podDisruptionBudget.enabled (eq .Values.mode "distributed") }}
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: {{ $name }}
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
spec:
  maxUnavailable: {{ .Values.podDisruptionBudget.maxUnavailable }}
  selector: {{- include "stonecrop.allPods" . | nindent 4 }}
{{- end }}
