# For Prometheus to find every pod. Nodes and clients do not use it.
apiVersion: v1
kind: Service
metadata:
  {{- include "skein.metadata" . | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "skein.selector" . | nindent 4 }}
  ports:
    - name: metrics
      port: {{ .Values.port }}
      targetPort: health
