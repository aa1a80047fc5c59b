{{/*
"yes" if the chart generates a token for the ServiceMonitor. An image older than 0.5.0 knows no roles, so one whose
version is unknown gets no such token either. Nor does a rendering without a cluster, as in Argo CD: it can't read the
stored token, and would generate another one each time. Only a cluster returns a list, even an empty one.
*/}}
{{- define "cdc-relay.ownMetricsToken" -}}
{{- $given := .Values.serviceMonitor.tokenSecret | default dict }}
{{- $tag := .Values.image.tag | default "" | toString }}
{{- $version := regexFind "^v?[0-9]+\\.[0-9]+\\.[0-9]+" $tag }}
{{- $isCurrent := and (not $tag) (not (contains "@" .Values.image.repository)) }}
{{- if $version }}{{ $isCurrent = semverCompare ">=0.5.0" $version }}{{ end }}
{{- if and .Values.serviceMonitor.enabled (eq .Values.mode "deployment") $isCurrent (not $given.name) (not $given.key) }}
{{- if lookup "v1" "Secret" .Release.Namespace "" }}yes{{ end }}
{{- end }}
{{- end }}

{{- define "cdc-relay.metricsSecret" -}}
{{ include "cdc-relay.name" . }}-metrics-token
{{- end }}

{{/* The config file, with that token. */}}
{{- define "cdc-relay.config" -}}
{{- $config := deepCopy .Values.config }}
{{- if include "cdc-relay.ownMetricsToken" . }}
{{- $admin := $config.admin | default dict }}
{{- $token := dict "name" "service-monitor" "role" "metrics" "token_file" "/etc/cdc-relay-metrics/token" }}
{{- $_ := set $config "admin" (set $admin "tokens" (append ($admin.tokens | default list) $token)) }}
{{- end }}
{{- toYaml $config }}
{{- end }}
