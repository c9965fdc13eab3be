{{- define "spacegrid.workerPod" -}}
metadata:
  labels:
    {{- include "spacegrid.selector" (list . "worker") | nindent 4 }}
spec:
  # More than --drain-delay and the unit's Grace together.
  terminationGracePeriodSeconds: 60
  containers:
    - name: spacegrid
      command: {{ toJson .Values.program }}
      args:
        - --worker
        - --name=$(POD_NAME)
        - --addr={{ .Release.Name }}:7381
        - --http=:7380
        {{- with .Values.appPort }}
        - --app=:{{ int . }}
        {{- end }}
        - --ca=/etc/spacegrid/login/ca.crt
        - --token-file=/etc/spacegrid/login/token
        {{- $config := include "spacegrid.config" . | fromYaml }}
        {{- range $key, $value := pick $config "log-level" "log-format" }}
        - --{{ $key }}={{ $value }}
        {{- end }}
      env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        {{- range .Values.env }}
        - {{ toJson . }}
        {{- end }}
      {{- with .Values.envFrom }}
      envFrom: {{ toJson . }}
      {{- end }}
      ports:
        - {name: metrics, containerPort: 7380}
        {{- with .Values.appPort }}
        - {name: app, containerPort: {{ int . }}}
        {{- end }}
      readinessProbe:
        httpGet: {path: /readyz, port: metrics}
        periodSeconds: 1
        timeoutSeconds: 5
      livenessProbe:
        httpGet: {path: /healthz, port: metrics}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      resources: {{ toJson .Values.workers.resources }}
      volumeMounts:
        - {name: tmp, mountPath: /tmp}
        - {name: login, mountPath: /etc/spacegrid/login, readOnly: true}
  volumes:
    - {name: tmp, emptyDir: {}}
    - {{- include "spacegrid.loginVolume" (list . "worker") | nindent 6 }}
{{- end }}

{{- if and (or .Values.workers.units .Values.appPort) (not .Values.program) }}
  {{- fail "workers.units and appPort need a program with units: set program, such as [shop]" }}
{{- end }}
{{- if .Values.workers.units }}
{{- $keda := .Values.workers.keda -}}
apiVersion: apps/v1
kind: Deployment
metadata:
  {{- include "spacegrid.metadata" (list . "-workers") | nindent 2 }}
spec:
  {{- if not $keda.prometheus }}
  replicas: {{ int .Values.workers.replicas }}
  {{- end }}
  selector:
    matchLabels:
      {{- include "spacegrid.selector" (list . "worker") | nindent 6 }}
  strategy:
    rollingUpdate: {maxUnavailable: 0, maxSurge: 25%} # an old worker stops only when a new one is ready
  template:
    {{- include "spacegrid.pod" (list . "spacegrid.workerPod" .Values.workers.podPatch) | nindent 4 }}
{{- with .Values.appPort }}
{{- $service := $.Values.workers.service | default dict }}
---
# Visitors reach the units' routes through this Service, so that a crowd does not enter at the members.
apiVersion: v1
kind: Service
metadata:
  {{- include "spacegrid.metadata" (list $ "-workers") | nindent 2 }}
  {{- with $service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- include "spacegrid.serviceType" $service | nindent 2 }}
  selector:
    {{- include "spacegrid.selector" (list $ "worker") | nindent 4 }}
  ports:
    - {name: app, port: {{ int . }}}
{{- end }}
{{- if $keda.prometheus }}
---
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  {{- include "spacegrid.metadata" (list . "-workers") | nindent 2 }}
spec:
  scaleTargetRef:
    name: {{ .Release.Name }}-workers
  minReplicaCount: {{ int ($keda.minReplicas | default 0) }} # the members answer while there is no worker, but not the workers' Service
  maxReplicaCount: {{ int $keda.maxReplicas }}
  pollingInterval: 2 # seconds, for the step from no worker to one
  cooldownPeriod: 60 # seconds, for the step from one worker to none
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleUp: # the whole step at once; by default it at most doubles or adds four pods
          stabilizationWindowSeconds: 0
          policies:
            - {type: Pods, value: {{ int $keda.maxReplicas }}, periodSeconds: 15}
        scaleDown:
          stabilizationWindowSeconds: 60 # takes the place of the unit's down_after
          policies:
            - {type: Percent, value: 50, periodSeconds: 15}
  triggers:
    - type: prometheus
      metricType: AverageValue # with a threshold of 1, the replicas equal the value
      metadata:
        serverAddress: {{ quote $keda.prometheus }}
        query: max(spacegrid_unit_load_workers{job="{{ include "spacegrid.job" . }}"})
        threshold: "1"
        ignoreNullValues: "false" # without a signal, keep the workers
{{- end }}
{{- end }}
