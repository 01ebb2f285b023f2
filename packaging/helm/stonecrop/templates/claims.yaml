{{- /* The claim templates of a StatefulSet cannot be changed. To allow volume expansion, the chart creates the claims itself,
under the names that the StatefulSet expects. */}}
{{- $name := include "stonecrop.name" . }}
{{- if and .Values.persistence.enabled (not .Values.persistence.existingClaim) }}
{{- range $pod := include "stonecrop.replicas" . | int | until }}
{{- range $drive := int $.Values.drivesPerNode | until }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: disk-{{ $drive }}-{{ $name }}-{{ $pod }}
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
  annotations: {{- merge (dict "helm.sh/resource-policy" "keep") $.Values.persistence.annotations | toYaml | nindent 4 }}
spec: {{- include "stonecrop.claim" (dict "persistence" $.Values.persistence "size" $.Values.persistence.size) | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
