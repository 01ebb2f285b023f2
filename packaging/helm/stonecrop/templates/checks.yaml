{{- if not (has .Values.mode (list "distributed" "standalone")) }}
  {{- fail "mode takes distributed or standalone" }}
{{- end }}
{{- if and (eq .Values.mode "distributed") (lt (int .Values.replicas) 2) }}
  {{- fail "mode distributed takes 2 replicas or more" }}
{{- end }}
{{- if lt (int .Values.drivesPerNode) 1 }}
  {{- fail "drivesPerNode takes 1 or more" }}
{{- end }}
{{- if gt (int .Values.pools) 1 }}
  {{- fail "there are no pools: raise replicas instead" }}
{{- end }}
{{- if and .Values.persistence.existingClaim (or (ne .Values.mode "standalone") (gt (int .Values.drivesPerNode) 1)) }}
  {{- fail "persistence.existingClaim is for mode standalone with one drive" }}
{{- end }}
{{- if and .Values.rootPassword (lt (len (toString .Values.rootPassword)) 8) }}
  {{- fail "rootPassword takes 8 characters or more" }}
{{- end }}
{{- range list "networkPolicy" "oidc" "consoleIngress" }}
  {{- if (get $.Values . | default dict).enabled }}{{ fail (printf "%s is not supported by this chart" .) }}{{ end }}
{{- end }}
