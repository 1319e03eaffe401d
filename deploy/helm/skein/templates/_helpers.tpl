{{- define "skein.name" -}}
{{ contains "skein" .Release.Name | ternary .Release.Name (printf "%s-skein" .Release.Name) }}
{{- end }}

{{- define "skein.selector" -}}
app.kubernetes.io/name: skein
app.kubernetes.io/instance: {{ .Release.Name | quote }}
{{- end }}

{{- define "skein.metadata" -}}
name: {{ include "skein.name" . | quote }}
namespace: {{ .Release.Namespace | quote }}
labels:
  {{- include "skein.selector" . | nindent 2 }}
  app.kubernetes.io/managed-by: {{ .Release.Service }}
  helm.sh/chart: {{ .Chart.Name }}-{{ .Chart.Version }}
{{- end }}
