{{- $release := include "stonecrop.name" . }}
{{- $groups := include "stonecrop.groups" . | fromJsonArray }}
{{- $scheme := .Values.tls.enabled | ternary "HTTPS" "HTTP" }}
{{- /* Storage pods are not listed, so that their number can grow without a restart of the other pods. */}}
{{- $listed := "" }}
{{- $podCount := 0 }}
{{- range $groups }}
{{- $podCount = add $podCount .replicas }}
{{- if ne .role "storage" }}
{{- $numbers := gt (int .replicas) 1 | ternary (printf "{0...%d}" (sub .replicas 1)) "0" }}
{{- $listed = print $listed (include "stonecrop.diskUrls" (list $ . (print .name "-" $numbers))) }}
{{- end }}
{{- end }}
{{- $userSecrets := list }}
{{- range $index, $user := .Values.users }}
{{- if .existingSecret }}
{{- $item := dict "key" (include "stonecrop.text" .existingSecretKey) "path" (toString $index) }}
{{- $userSecrets = append $userSecrets (dict "secret" (dict "name" (tpl .existingSecret $) "items" (list $item))) }}
{{- end }}
{{- end }}
{{- $podsBefore := 0 }}
{{- range $rank, $group := $groups }}
{{- $name := $group.name }}
{{- $drives := int $group.drivesPerNode }}
{{- $persistence := $group.persistence }}
{{- $hasClaims := and $persistence.enabled (not $persistence.existingClaim) }}
{{- $servesClients := ne $group.role "storage" }}
{{- /* Kubernetes updates all StatefulSets at once. A pod lets those of the earlier groups restart first. */}}
{{- $waitSeconds := mul $.Values.safeToStopSeconds (add1 $podsBefore) }}
{{- $podsBefore = add $podsBefore $group.replicas }}
{{- with set (omit $ "Values") "Values" (set (omit $.Values "resources") "resources" $group.resources) }}
{{- if $rank }}
---
{{- end }}
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: {{ $name }}
  labels: {{- include "stonecrop.labels" $ | nindent 4 }}
spec:
  serviceName: {{ $group.service }}
  replicas: {{ int $group.replicas }}
  # A node cannot become ready until its peers have started.
  podManagementPolicy: Parallel
  selector:
    matchLabels: {{- $group.labels | nindent 6 }}
  template:
    metadata:
      labels: {{- $group.labels | nindent 8 }}
        {{- with .Values.podLabels }}{{ toYaml . | nindent 8 }}{{ end }}
      annotations:
        {{- if $servesClients }}
        checksum/plan: {{ include "stonecrop.plan" . | sha256sum | quote }}
        {{- end }}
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
      terminationGracePeriodSeconds: {{ add $waitSeconds 60 }}
      {{- if .Values.securityContext.enabled }}
      securityContext: {{- omit .Values.securityContext "enabled" | toYaml | nindent 8 }}
      {{- end }}
      {{- range $key := list "imagePullSecrets" "priorityClassName" "nodeSelector" "tolerations" "affinity" "topologySpreadConstraints" }}
      {{- with get (eq $key "imagePullSecrets" | ternary $.Values $group) $key }}
      {{ $key }}: {{ toJson . }}
      {{- end }}
      {{- end }}
      {{- if not $group.affinity }}
      affinity:
        podAntiAffinity:
          preferredDuringSchedulingIgnoredDuringExecution:
            - weight: 100
              podAffinityTerm:
                topologyKey: kubernetes.io/hostname
                labelSelector: {{- include "stonecrop.allPods" . | nindent 18 }}
      {{- end }}
      containers:
        - name: stonecrop
          image: "{{ .Values.image.repository }}:{{ .Values.image.tag | default .Chart.AppVersion | include "stonecrop.text" }}"
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            {{- if ne $group.role "all" }}
            - --role={{ $group.role }}
            {{- end }}
            {{- if $servesClients }}
            - --provision=/etc/stonecrop/plan/plan.json
            {{- with .Values.erasure }}
            - --erasure={{ . }}
            {{- end }}
            {{- end }}
            {{- if .Values.tls.enabled }}
            - --tls-cert=/etc/stonecrop/tls/{{ .Values.tls.publicCrt }}
            - --tls-key=/etc/stonecrop/tls/{{ .Values.tls.privateKey }}
            {{- end }}
            {{- range .Values.extraArgs }}
            - {{ include "stonecrop.text" . | quote }}
            {{- end }}
            {{- trim $listed | nindent 12 }}
            {{- if not $servesClients }}
            {{- include "stonecrop.diskUrls" (list $ $group "$(POD_NAME)") | trim | nindent 12 }}
            {{- end }}
          env: {{- include "stonecrop.environment" . | trim | nindent 12 }}
            {{- if not $servesClients }}
            - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
            {{- end }}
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
          {{- if and (gt $podCount 2) (gt (int .Values.safeToStopSeconds) 0) }}
          lifecycle:
            preStop:
              exec:
                command:
                  - timeout
                  - {{ quote $waitSeconds }}
                  - sh
                  - -c
                  {{- $admin := `stonecrop admin --region "${STONECROP_REGION:-${MINIO_REGION:-us-east-1}}"` }}
                  {{- $check := print $admin " safe-to-stop" }}
                  {{- if not $servesClients }}
                  # A storage node has no health status. A metadata node finds its number, and checks it.
                  {{- $url := printf "%s://%s-svc.%s.svc.%s:9001" (lower $scheme) $release .Release.Namespace .Values.clusterDomain }}
                  {{- $admin = print $admin " --endpoint " $url (.Values.tls.enabled | ternary " --insecure" "") }}
                  {{- $number := print $admin ` node list | sed -n "s/^ *\([0-9]*\) .* ${POD_NAME}[.].*/\1/p" | tail -n 1` }}
                  {{- $check = printf `node=$(%s) && [ -n "$node" ] && %s safe-to-stop "$node"` $number $admin }}
                  {{- else if .Values.tls.enabled }}
                  {{- $check = "curl -fsk 'https://127.0.0.1:9000/-/health/cluster?maintenance=true'" }}
                  {{- end }}
                  {{- if .Values.tls.enabled }}
                  # The certificate does not cover this address.
                  {{- end }}
                  {{- if $rank }}
                  # The check reserves nothing. It must pass repeatedly, so that a waiting pod of an earlier group stops first.
                  - n=0; until [ $n = {{ mul $rank 10 }} ]; do sleep 2; if {{ $check }}; then n=$((n + 1)); else n=0; fi; done
                  {{- else }}
                  - until {{ $check }}; do sleep 2; done
                  {{- end }}
          {{- end }}
          resources: {{ toJson .Values.resources }}
          securityContext: {{ toJson .Values.containerSecurityContext }}
          volumeMounts:
            {{- if $servesClients }}
            - {name: plan, mountPath: /etc/stonecrop/plan, readOnly: true}
            {{- end }}
            {{- if and $servesClients $userSecrets }}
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
            - {name: state, mountPath: /var/lib/stonecrop-state}
            {{- with .Values.extraVolumeMounts }}{{ toYaml . | nindent 12 }}{{ end }}
        {{- with .Values.extraContainers }}{{ toYaml . | nindent 8 }}{{ end }}
      volumes:
        # The image records the store here, and the root file system is read-only.
        - name: state
          emptyDir: {}
        {{- if $servesClients }}
        - name: plan
          secret:
            secretName: {{ $release }}-plan
        {{- end }}
        {{- if and $servesClients $userSecrets }}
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
{{- end }}
{{- end }}
