{{- $name := include "stonecrop.name" . }}
{{- $monitor := .Values.metrics.serviceMonitor }}
{{- if $monitor.enabled }}
apiVersion: monitoring.coreos.com/v1
kind: ServiceMonitor
metadata:
  name: {{ $name }}
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
    {{- with $monitor.additionalLabels }}{{ toYaml . | nindent 4 }}{{ end }}
spec:
  jobLabel: app.kubernetes.io/name
  selector:
    matchLabels: {{- include "stonecrop.labels" . | nindent 6 }}
  endpoints:
    - port: admin
      interval: {{ $monitor.interval | default "30s" }}
      {{- if .Values.tls.enabled }}
      scheme: https
      tlsConfig: {{ toJson $monitor.tlsConfig }}
      {{- end }}
{{- end }}
