{{- if include "cdc-relay.ownMetricsToken" . }}
{{- $name := include "cdc-relay.metricsSecret" . }}
{{- $stored := dig "data" "token" "" (lookup "v1" "Secret" .Release.Namespace $name) }}
apiVersion: v1
kind: Secret
metadata:
  name: {{ $name }}
  labels: {{- include "cdc-relay.labels" . | nindent 4 }}
data:
  token: {{ $stored | default (randAlphaNum 48 | b64enc) | quote }}
{{- end }}
