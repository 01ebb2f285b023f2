{{- $name := include "stonecrop.name" . }}
{{- $replicas := include "stonecrop.replicas" . | int }}
{{- $drives := int .Values.drivesPerNode }}
{{- $persistence := .Values.persistence }}
{{- $hasClaims := and $persistence.enabled (not $persistence.existingClaim) }}
{{- $scheme := .Values.tls.enabled | ternary "HTTPS" "HTTP" }}
{{- $hosts := "" }}
{{- if gt $replicas 1 }}
{{- $hosts = printf "http://%s-{0...%d}.%s-svc.%s.svc.%s:9000" $name (sub $replicas 1) $name .Release.Namespace .Values.clusterDomain }}
{{- end }}
{{- $userSecrets := list }}
{{- range $index, $user := .Values.users }}
{{- if .existingSecret }}
{{- $item := dict "key" (include "stonecrop.text" .existingSecretKey) "path" (toString $index) }}
{{- $userSecrets = append $userSecrets (dict "secret" (dict "name" (tpl .existingSecret $) "items" (list $item))) }}
{{- end }}
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
spec:
  serviceName: {{ $name }}-svc
  replicas: {{ $replicas }}
  # A node cannot become ready until its peers have started.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- include "stonecrop.labels" . | nindent 6 }}
  template:
    metadata:
      labels: {{- include "stonecrop.labels" . | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        checksum/plan: {{ include "stonecrop.plan" . | sha256sum | quote }}
        {{- if (.Values.oidc).enabled }}
        checksum/oidc: {{ toJson .Values.oidc | sha256sum | quote }}
        {{- with .Values.oidc.comment }}
        stonecrop/oidc-comment: {{ quote . }}
        {{- end }}
        {{- end }}
        {{- with .Values.podAnnotations }}{{ toYaml . | nindent 8 }}{{ end }}
    spec:
      automountServiceAccountToken: false
      enableServiceLinks: false
      terminationGracePeriodSeconds: {{ add .Values.safeToStopSeconds 60 }}
      {{- if .Values.securityContext.enabled }}
      securityContext: {{- omit .Values.securityContext "enabled" | toYaml | nindent 8 }}
      {{- end }}
      {{- range $key := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" }}
      {{- with get $.Values $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- if not .Values.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector:
                  matchLabels: {{- include "stonecrop.labels" . | nindent 20 }}
      {{- end }}
      containers:
        - name: stonecrop
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion | include "stonecrop.text" }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - --provision=/etc/stonecrop/plan/plan.json
            {{- with .Values.erasure }}
            - --erasure={{ . }}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - --tls-cert=/etc/stonecrop/tls/{{ .Values.tls.publicCrt }}
            - --tls-key=/etc/stonecrop/tls/{{ .Values.tls.privateKey }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ include "stonecrop.text" . | quote }}
            {{- end }}
            {{- range until $drives }}
            - "{{ $hosts }}{{ $.Values.mountPath }}-{{ . }}"
            {{- end }}
          env: {{- include "stonecrop.environment" . | trim | nindent 12 }}
          ports:
            - {name: s3, containerPort: 9000}
            - {name: admin, containerPort: 9001}
            - {name: nodes, containerPort: 9002}
          livenessProbe:
            httpGet: {path: /-/health/live, port: s3, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            failureThreshold: 9
          readinessProbe:
            httpGet: {path: /-/health/ready, port: s3, scheme: {{ $scheme }}}
            timeoutSeconds: 5
            periodSeconds: 5
          {{- if and (gt $replicas 2) (gt (int .Values.safeToStopSeconds) 0) }}
          lifecycle:
            preStop:
              exec:
                command:
                  - timeout
                  - {{ int .Values.safeToStopSeconds | quote }}
                  - sh
                  - -c
                  {{- if .Values.tls.enabled }}
                  # The certificate does not cover this address, and `stonecrop admin` always verifies it.
                  - until curl -fsk 'https://127.0.0.1:9000/-/health/cluster?maintenance=true'; do sleep 2; done
                  {{- else }}
                  - until stonecrop admin --region "${STONECROP_REGION:-${MINIO_REGION:-us-east-1}}" safe-to-stop; do sleep 2; done
                  {{- end }}
          {{- end }}
          resources: {{ toJson .Values.resources }}
          securityContext: {{ toJson .Values.containerSecurityContext }}
          volumeMounts:
            - {name: plan, mountPath: /etc/stonecrop/plan, readOnly: true}
            {{- if $userSecrets }}
            - {name: user-secrets, mountPath: /etc/stonecrop/users, readOnly: true}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - {name: tls, mountPath: /etc/stonecrop/tls, readOnly: true}
            {{- end }}
            {{- range until $drives }}
            - name: disk-{{ . }}
              mountPath: {{ $.Values.mountPath }}-{{ . }}
              {{- with $persistence.subPath }}
              subPath: {{ include "stonecrop.text" . | quote }}
              {{- end }}
            {{- end }}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with .Values.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        - name: plan
          secret:
            secretName: {{ $name }}-plan
        {{- if $userSecrets }}
        - name: user-secrets
          projected:
            sources: {{ toJson $userSecrets }}
        {{- end }}
        {{- if .Values.tls.enabled }}
        - name: tls
          secret:
            secretName: {{ required "tls.enabled needs tls.certSecret" .Values.tls.certSecret }}
        {{- end }}
        {{- if not $persistence.enabled }}
        {{- range until $drives }}
        - name: disk-{{ . }}
          emptyDir: {}
        {{- end }}
        {{- else if $persistence.existingClaim }}
        - name: disk-0
          persistentVolumeClaim:
            claimName: {{ $persistence.existingClaim }}
        {{- end }}
        {{- with .Values.extraVolumes }}{{ toYaml . | nindent 8 }}{{ end }}
  {{- if $hasClaims }}
  {{- $size := $persistence.initialSize | default $persistence.size }}
  {{- range dig "spec" "volumeClaimTemplates" list (lookup "apps/v1" "StatefulSet" .Release.Namespace $name) }}
  {{- $size = .spec.resources.requests.storage }}
  {{- end }}
  # Used only if a claim was deleted. The next upgrade adopts the new claim and resizes it.
  volumeClaimTemplates:
    {{- range until $drives }}
    - metadata:
        name: disk-{{ . }}
        labels:
          app.kubernetes.io/managed-by: Helm
        annotations:
          helm.sh/resource-policy: keep
          meta.helm.sh/release-name: {{ quote $.Release.Name }}
          meta.helm.sh/release-namespace: {{ quote $.Release.Namespace }}
      spec: {{- include "stonecrop.claim" (dict "persistence" $persistence "size" $size) | nindent 8 }}
    {{- end }}
  {{- end }}
