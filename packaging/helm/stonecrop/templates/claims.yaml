{{- /* The claim templates of a StatefulSet cannot be changed. To allow volume expansion, the chart creates the claims itself,
under the names that the StatefulSet expects. */}}
{{- if and .Values.persistence.enabled (not .Values.persistence.existingClaim) }}
{{- range $group := include "stonecrop.groups" . | fromJsonArray }}
{{- range $pod := int $group.replicas | until }}
{{- range $drive := int $group.drivesPerNode | until }}
---
apiVersion: v1
kind: PersistentVolumeClaim
metadata:
  name: disk-{{ $drive }}-{{ $group.name }}-{{ $pod }}
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
  annotations: {{- merge (dict "helm.sh/resource-policy" "keep") $.Values.persistence.annotations | toYaml | nindent 4 }}
spec: {{- include "stonecrop.claim" (dict "persistence" $group.persistence "size" $group.persistence.size) | nindent 2 }}
{{- end }}
{{- end }}
{{- end }}
{{- end }}
