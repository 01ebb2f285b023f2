{{- $name := include "stonecrop.name" . }}
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}-svc
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
spec:
  clusterIP: None
  # Nodes must discover each other before they can become ready.
  publishNotReadyAddresses: true
  selector: {{- include "stonecrop.labels" . | nindent 4 }}
  ports:
    - {name: nodes, port: 9002}
{{- range include "stonecrop.groups" . | fromJsonArray }}
{{- if eq .role "storage" }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ .service }}
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector: {{- .labels | nindent 4 }}
  ports:
    - {name: nodes, port: 9002}
    # The ServiceMonitor finds the storage pods through this port.
    - {name: admin, port: 9001}
{{- end }}
{{- end }}
{{- range $port, $service := dict "s3" .Values.service "admin" .Values.consoleService }}
---
apiVersion: v1
kind: Service
metadata:
  name: {{ $name }}{{ if eq $port "admin" }}-console{{ end }}
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
  annotations: {{ toJson $service.annotations }}
spec:
  {{- pick $service "type" "clusterIP" "externalIPs" "loadBalancerIP" "loadBalancerSourceRanges" | toYaml | nindent 2 }}
  {{- if eq $port "admin" }}
  # A console session exists only on the node that created it.
  sessionAffinity: ClientIP
  # Operators need the admin API and the metrics most when no pod is ready.
  publishNotReadyAddresses: true
  {{- end }}
  selector: {{- include "stonecrop.labels" $ | nindent 4 }}
  ports:
    - name: {{ $port }}
      port: {{ int $service.port }}
      targetPort: {{ $port }}
      {{- if eq $service.type "NodePort" }}
      nodePort: {{ int $service.nodePort }}
      {{- end }}
{{- end }}
