{{- $name := include "stonecrop.name" . }}
{{- range $port, $ingress := dict "s3" .Values.ingress "admin" (.Values.consoleIngress | default dict) }}
{{- if $ingress.enabled }}
{{- $service := $name }}
{{- $paths := dict ($ingress.path | default "/") "Prefix" }}
{{- $annotations := dict }}
{{- if eq $port "admin" }}
  {{- $service = printf "%s-console" $name }}
  {{- /* The metrics and the admin API share the console's port, and are not published. */}}
  {{- $paths = dict "/" "Exact" "/console" "Prefix" }}
  {{- /* A session exists on one node, and ingress controllers bypass the Service's affinity. */}}
  {{- $protocol := $.Values.tls.enabled | ternary "HTTPS" "HTTP" }}
  {{- range $key, $value := dict "affinity" "cookie" "session-cookie-path" "/" "proxy-body-size" "1g" "backend-protocol" $protocol }}
    {{- $_ := set $annotations (print "nginx.ingress.kubernetes.io/" $key) $value }}
  {{- end }}
{{- end }}
---
apiVersion: networking.k8s.io/v1
kind: Ingress
metadata:
  name: {{ $service }}
  labels: {{ merge (include "stonecrop.labels" $ | fromYaml) ($ingress.labels | default dict) | toJson }}
  annotations: {{ mergeOverwrite $annotations ($ingress.annotations | default dict) | toJson }}
spec:
  {{- with $ingress.ingressClassName }}
  ingressClassName: {{ . }}
  {{- end }}
  tls: {{- tpl (toYaml ($ingress.tls | default list)) $ | nindent 4 }}
  rules:
    {{- range $ingress.hosts | default (list "") }}
    - host: {{ tpl . $ | quote }}
      http:
        paths:
          {{- range $path, $type := $paths }}
          - path: {{ quote $path }}
            pathType: {{ $type }}
            backend:
              service:
                name: {{ $service }}
                port: {name: {{ $port }}}
          {{- end }}
    {{- end }}
{{- end }}
{{- end }}
