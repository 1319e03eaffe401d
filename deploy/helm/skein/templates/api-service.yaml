{{- if (.Values.api).publicUrl }}
# The HTTP API, callbacks and the console, for an ingress that serves api.publicUrl.
apiVersion: v1
kind: Service
metadata:
  {{- $metadata := include "skein.metadata" . | fromYaml }}
  {{- set $metadata "name" (printf "%s-api" $metadata.name) | toYaml | nindent 2 }}
spec:
  selector:
    {{- include "skein.selector" . | nindent 4 }}
  ports:
    - name: http
      port: 80
      targetPort: health
{{- end }}
