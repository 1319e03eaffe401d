{{- /* The defaults are for `helm upgrade --reuse-values` from a chart that lacks these values. */}}
{{- $api := .Values.api | default dict }}
{{- $delay := $api.publicUrl | empty | ternary 0 (dig "shutdownDelaySeconds" 5 $api | int) }}
{{- $tls := .Values.tls }}
{{- if and $tls.trustDomain (not (and $tls.existingSecret $tls.mutual)) }}
{{- fail "tls.trustDomain requires tls.existingSecret and tls.mutual" }}
{{- end }}
{{- if and .Values.sidecars (semverCompare "<1.29.0-0" .Capabilities.KubeVersion.Version) }}
{{- fail "sidecars require Kubernetes 1.29 or newer" }}
{{- end }}
{{- if and $api.accessSecret (not $api.publicUrl) }}
{{- fail "api.accessSecret requires api.publicUrl" }}
{{- end }}
{{- $persistence := .Values.persistence | default (dict "enabled" false) }}
apiVersion: apps/v1
kind: {{ $persistence.enabled | ternary "StatefulSet" "Deployment" }}
metadata:
  {{- include "skein.metadata" . | nindent 2 }}
spec:
  replicas: {{ .Values.replicas }}
  {{- if $persistence.enabled }}
  serviceName: {{ include "skein.name" . | quote }}
  # Otherwise a halted fleet, whose pods are not ready, could start only its first pod.
  podManagementPolicy: Parallel
  volumeClaimTemplates:
    - metadata:
        name: state
      spec:
        accessModes: [ReadWriteOnce]
        {{- with $persistence.storageClass }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests:
            storage: {{ quote $persistence.size }}
  {{- else }}
  strategy:
    type: RollingUpdate
    rollingUpdate:
      maxSurge: 1
      maxUnavailable: 0
  {{- end }}
  selector:
    matchLabels:
      {{- include "skein.selector" . | nindent 6 }}
  template:
    metadata:
      labels:
        {{- merge (include "skein.selector" . | fromYaml) (.Values.podLabels | default dict) | toYaml | nindent 8 }}
      {{- with .Values.podAnnotations }}
      annotations:
        {{- toYaml . | nindent 8 }}
      {{- end }}
    spec:
      terminationGracePeriodSeconds: {{ add $delay .Values.drainSeconds 15 }}
      automountServiceAccountToken: false
      # A Service named skein-store or skein-nats would otherwise add SKEIN_* variables.
      enableServiceLinks: false
      securityContext:
        runAsNonRoot: true
        runAsUser: 1000
        runAsGroup: 1000
        fsGroup: 1000
        # Otherwise every start would make the keys on a lasting volume readable for the group.
        fsGroupChangePolicy: OnRootMismatch
        seccompProfile:
          type: RuntimeDefault
      {{- range $key := list "serviceAccountName" "imagePullSecrets" "nodeSelector" "tolerations" "affinity" }}
      {{- with get $.Values $key }}
      {{- dict $key . | toYaml | nindent 6 }}
      {{- end }}
      {{- end }}
      {{- with .Values.spreadOver }}
      topologySpreadConstraints:
        {{- range . }}
        - topologyKey: {{ quote . }}
          maxSkew: 1
          whenUnsatisfiable: ScheduleAnyway
          labelSelector:
            matchLabels:
              {{- include "skein.selector" $ | nindent 14 }}
        {{- end }}
      {{- end }}
      {{- with .Values.sidecars }}
      # As init containers that keep running, they start before the node and stop after it has drained.
      initContainers:
        {{- range . }}
        - {{- merge (dict "restartPolicy" "Always") . | toYaml | nindent 10 }}
        {{- end }}
      {{- end }}
      containers:
        - name: skein
          image: {{ printf "%s:%s" .Values.image.repository .Values.image.tag | quote }}
          imagePullPolicy: {{ .Values.image.pullPolicy }}
          args:
            - up
            - {{ quote .Values.fleetFile }}
            - --listen=0.0.0.0:{{ .Values.port }}
            - --drain-seconds={{ .Values.drainSeconds }}
            {{- with $api.publicUrl }}
            - {{ printf "--public-url=%s" . | quote }}
            {{- end }}
            {{- if $api.accessSecret }}
            - --access=/etc/skein/access/access.yaml
            {{- end }}
            {{- with .Values.partitions }}
            - --partitions={{ . }}
            {{- end }}
            {{- with .Values.leaseSeconds }}
            - --lease-seconds={{ . }}
            {{- end }}
            {{- range $name, $value := .Values.labels }}
            - --label={{ $name }}={{ $value }}
            {{- end }}
          envFrom:
            - secretRef:
                name: {{ quote .Values.existingSecret }}
          env:
            - name: SKEIN_NODE
              valueFrom:
                fieldRef:
                  fieldPath: metadata.name
            {{- /* By key as well: without it a pod would run an embedded fleet on a disk that goes with it. */}}
            - name: SKEIN_STORE
              valueFrom:
                secretKeyRef:
                  name: {{ quote $.Values.existingSecret }}
                  key: SKEIN_STORE
            {{- with $api.publicUrl }}
            - name: SKEIN_PUBLIC_URL
              value: {{ quote . }}
            {{- /* Required: without it each pod would create a token of its own. */}}
            - name: SKEIN_API_TOKEN
              valueFrom:
                secretKeyRef:
                  name: {{ quote $.Values.existingSecret }}
                  key: SKEIN_API_TOKEN
            {{- end }}
            {{- if $tls.existingSecret }}
            - name: SKEIN_TLS_CA
              value: /etc/skein/tls/ca.crt
            {{- if $tls.mutual }}
            - name: SKEIN_TLS_CERT
              value: /etc/skein/tls/tls.crt
            - name: SKEIN_TLS_KEY
              value: /etc/skein/tls/tls.key
            {{- end }}
            {{- end }}
            {{- with $tls.trustDomain }}
            - name: SKEIN_TRUST_DOMAIN
              value: {{ quote . }}
            {{- end }}
            {{- with .Values.env }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
          ports:
            - name: health
              containerPort: {{ .Values.port }}
          {{- with $delay }}
          # A Service and an ingress send requests to a pod for a while after its deletion.
          lifecycle:
            preStop:
              exec:
                command: [sleep, {{ quote . }}]
          {{- end }}
          startupProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 2
            failureThreshold: 60
          livenessProbe:
            httpGet:
              path: /healthz
              port: health
            periodSeconds: 10
            timeoutSeconds: 5
            failureThreshold: 6
          readinessProbe:
            httpGet:
              path: /readyz
              port: health
            periodSeconds: 5
            timeoutSeconds: 3
          securityContext:
            allowPrivilegeEscalation: false
            readOnlyRootFilesystem: true
            capabilities:
              drop: [ALL]
          {{- with .Values.resources }}
          resources:
            {{- toYaml . | nindent 12 }}
          {{- end }}
          volumeMounts:
            - name: state
              mountPath: /var/lib/skein
            - name: tmp
              mountPath: /tmp
            {{- if $tls.existingSecret }}
            - name: tls
              mountPath: /etc/skein/tls
              readOnly: true
            {{- end }}
            {{- if $api.accessSecret }}
            - name: access
              mountPath: /etc/skein/access
              readOnly: true
            {{- end }}
            {{- with .Values.volumeMounts }}
            {{- toYaml . | nindent 12 }}
            {{- end }}
      volumes:
        {{- if not $persistence.enabled }}
        - name: state
          emptyDir: {}
        {{- end }}
        - name: tmp
          emptyDir: {}
        {{- with $tls.existingSecret }}
        - name: tls
          secret:
            secretName: {{ quote . }}
            defaultMode: 288 # 0440
        {{- end }}
        {{- with $api.accessSecret }}
        - name: access
          secret:
            secretName: {{ quote . }}
            defaultMode: 288 # 0440
        {{- end }}
        {{- with .Values.volumes }}
        {{- toYaml . | nindent 8 }}
        {{- end }}
