{{/* The metadata of the pod of either mode. The selector's labels can't be replaced. */}}
{{- define "cdc-relay.podMetadata" -}}
{{- $labels := mergeOverwrite (include "cdc-relay.labels" . | fromYaml) (.Values.podLabels | default dict) (include "cdc-relay.selector" . | fromYaml) }}
{{- /* A config change replaces the pods. */}}
{{- $annotations := merge (dict "checksum/config" (toYaml .Values.config | sha256sum)) (.Values.podAnnotations | default dict) -}}
labels: {{- include "cdc-relay.strings" $labels | nindent 2 }}
annotations: {{- include "cdc-relay.strings" $annotations | nindent 2 }}
{{- end }}

{{/* The pod of either mode. */}}
{{- define "cdc-relay.pod" -}}
serviceAccountName: {{ include "cdc-relay.serviceAccount" . }}
automountServiceAccountToken: false
terminationGracePeriodSeconds: {{ .Values.terminationGracePeriodSeconds }}
{{- if eq .Values.mode "cronjob" }}
restartPolicy: Never
{{- end }}
{{- with .Values.imagePullSecrets }}
imagePullSecrets: {{- toYaml . | nindent 2 }}
{{- end }}
securityContext:
  runAsNonRoot: true
  runAsUser: 65532
  runAsGroup: 65532
  fsGroup: 65532
  seccompProfile: { type: RuntimeDefault }
containers:
  - name: cdc-relay
    image: {{ include "cdc-relay.image" . | quote }}
    imagePullPolicy: {{ .Values.image.pullPolicy }}
    args: [ run, --config, /etc/cdc-relay/cdc-relay.yaml{{ if eq .Values.mode "cronjob" }}, --until-drained, --max, {{ .Values.cronjob.max | quote }}{{ end }} ]
    {{- if .Values.envFromSecrets }}
    envFrom:
      {{- range .Values.envFromSecrets }}
      - secretRef: { name: {{ . | quote }} }
      {{- end }}
    {{- end }}
    env:
      {{- $hasDelay := hasKey .Values.config "shutdown_delay" }}
      {{- range .Values.env }}{{ if eq .name "CDC_RELAY_SHUTDOWN_DELAY" }}{{ $hasDelay = true }}{{ end }}{{ end }}
      {{- if and (eq .Values.mode "deployment") (not $hasDelay) }}
      # Proxies send requests for some seconds after SIGTERM. This replaces a preStop hook: the image has no sleep
      # program, the sleep action needs Kubernetes 1.30, and neither would move kept connections to another pod.
      - { name: CDC_RELAY_SHUTDOWN_DELAY, value: 10s }
      {{- end }}
      {{- with .Values.env }}{{ toYaml . | nindent 6 }}{{ end }}
    {{- if eq .Values.mode "deployment" }}
    ports:
      - { name: admin, containerPort: {{ include "cdc-relay.listenPort" (list .Values "admin") | default .Values.service.adminPort }} }
      {{- if include "cdc-relay.hasInbox" . }}
      - { name: inbox, containerPort: {{ include "cdc-relay.listenPort" (list .Values "inbox") | default .Values.service.inboxPort }} }
      {{- end }}
      {{- with include "cdc-relay.portalPort" . }}
      - { name: portal, containerPort: {{ . }} }
      {{- end }}
    # /healthz answers from the first moment, so a slow start needs no startupProbe.
    livenessProbe:
      httpGet: { path: /healthz, port: admin }
      periodSeconds: 10
      timeoutSeconds: 3
      failureThreshold: 6
    # Not /readyz: a fault of the outbox would take the inbox, the portal and the admin page of all pods offline.
    readinessProbe:
      httpGet: { path: /readyz/traffic, port: admin }
      periodSeconds: 5
      timeoutSeconds: 3
    {{- end }}
    resources: {{- toYaml .Values.resources | nindent 6 }}
    securityContext:
      allowPrivilegeEscalation: false
      readOnlyRootFilesystem: true
      capabilities: { drop: [ ALL ] }
    volumeMounts:
      - { name: config, mountPath: /etc/cdc-relay, readOnly: true }
      {{- if include "cdc-relay.ownMetricsToken" . }}
      - { name: metrics-token, mountPath: /etc/cdc-relay-metrics, readOnly: true }
      {{- end }}
      {{- range $i, $_ := .Values.secretFiles }}
      - { name: secret-{{ $i }}, mountPath: {{ printf "/etc/cdc-relay-secrets/%s" . | quote }}, readOnly: true }
      {{- end }}
volumes:
  - name: config
    configMap: { name: {{ include "cdc-relay.name" . }} }
  {{- if include "cdc-relay.ownMetricsToken" . }}
  - name: metrics-token
    secret: { secretName: {{ include "cdc-relay.metricsSecret" . }} }
  {{- end }}
  {{- range $i, $_ := .Values.secretFiles }}
  - name: secret-{{ $i }}
    secret: { secretName: {{ . | quote }} }
  {{- end }}
{{- with .Values.nodeSelector }}
nodeSelector: {{- toYaml . | nindent 2 }}
{{- end }}
{{- with .Values.tolerations }}
tolerations: {{- toYaml . | nindent 2 }}
{{- end }}
affinity:
  {{- if .Values.affinity }}
  {{- toYaml .Values.affinity | nindent 2 }}
  {{- else }}
  podAntiAffinity:
    preferredDuringSchedulingIgnoredDuringExecution:
      - weight: 100
        podAffinityTerm:
          topologyKey: kubernetes.io/hostname
          labelSelector:
            matchLabels: {{- include "cdc-relay.selector" . | nindent 14 }}
  {{- end }}
{{- end }}
