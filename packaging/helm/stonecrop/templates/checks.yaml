{{- if not (has .Values.mode (list "distributed" "standalone")) }}
  {{- fail "mode must be distributed or standalone" }}
{{- end }}
{{- if and (eq .Values.mode "distributed") (lt (int .Values.replicas) 2) }}
  {{- fail "mode distributed requires at least 2 replicas" }}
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
{{- if and .Values.rootPassword (lt (len (toString .Values.rootPassword)) 8) }}
  {{- fail "rootPassword must have at least 8 characters" }}
{{- end }}
{{- range list "networkPolicy" "oidc" "consoleIngress" }}
  {{- if (get $.Values . | default dict).enabled }}{{ fail (printf "%s is not supported by this chart" .) }}{{ end }}
{{- end }}
{{- range list "svcaccts" "customCommands" }}
  {{- if get $.Values . }}{{ fail (printf "%s is not supported by this chart: use mc after the installation" .) }}{{ end }}
{{- end }}
