-- The outbox that `cdc-relay init` creates if there is none.
CREATE TABLE {{.table}} (
  {{.id}} UUID PRIMARY KEY DEFAULT gen_random_uuid(),
{{- if .aggregate_type}}
  {{.aggregate_type}} VARCHAR(50),
{{- end}}
{{- if .aggregate_id}}
  {{.aggregate_id}} UUID,
{{- end}}
{{- if .event_type}}
  {{.event_type}} VARCHAR(100),
{{- end}}
  {{.payload}} JSONB NOT NULL,
{{- if .headers}}
  {{.headers}} JSONB,
{{- end}}
{{- if .tenant}}
  {{.tenant}} TEXT,
{{- end}}
{{- if .deliver_at}}
  {{.deliver_at}} TIMESTAMPTZ,
{{- end}}
{{- if .payload_version}}
  {{.payload_version}} TEXT,
{{- end}}
{{- if .created_at}}
  {{.created_at}} TIMESTAMPTZ DEFAULT NOW(),
{{- end}}
  {{.processed_at}} {{.mark_type}}   -- null until every matching destination has it
);
