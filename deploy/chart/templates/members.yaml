{{- define "spacegrid.memberPod" -}}
metadata:
  labels:
    {{- include "spacegrid.selector" (list . "member") | nindent 4 }}
  annotations:
    checksum/config: {{ include "spacegrid.config" . | sha256sum | quote }}
spec:
  serviceAccountName: {{ quote .Release.Name }}
  automountServiceAccountToken: {{ .Values.zoneFromNode }}
  # --stop-within, and then the time to close the ports and flush the store.
  terminationGracePeriodSeconds: 60
  topologySpreadConstraints:
    - topologyKey: kubernetes.io/hostname
      maxSkew: 1
      whenUnsatisfiable: DoNotSchedule
      nodeTaintsPolicy: Honor
      labelSelector:
        matchLabels:
          {{- include "spacegrid.selector" (list . "member") | nindent 10 }}
    # Only a preference: a requirement would rule out nodes without a zone.
    - topologyKey: topology.kubernetes.io/zone
      maxSkew: 1
      whenUnsatisfiable: ScheduleAnyway
      labelSelector:
        matchLabels:
          {{- include "spacegrid.selector" (list . "member") | nindent 10 }}
  containers:
    - name: spacegrid
      command: {{ .Values.program | default (list "spacegrid" "serve") | toJson }}
      args:
        - --config=/etc/spacegrid/config/spacegrid.yaml
        - --name=$(POD_NAME)
        - --advertise=$(POD_IP)
        {{- if .Values.zoneFromNode }}
        - --zone-from-node=$(NODE_NAME)
        {{- end }}
        {{- with .Values.appPort }}
        - --app=:{{ int . }}
        {{- end }}
      env:
        - {name: POD_NAME, valueFrom: {fieldRef: {fieldPath: metadata.name}}}
        - {name: POD_IP, valueFrom: {fieldRef: {fieldPath: status.podIP}}}
        - {name: NODE_NAME, valueFrom: {fieldRef: {fieldPath: spec.nodeName}}}
        - {name: SPACEGRID_ADMIN, value: /data} # for `kubectl exec`
        {{- range .Values.env }}
        - {{ toJson . }}
        {{- end }}
      {{- with .Values.envFrom }}
      envFrom: {{ toJson . }}
      {{- end }}
      ports:
        - {name: redis, containerPort: 7379}
        - {name: https, containerPort: 7380}
        - {name: grid, containerPort: 7381}
        - {name: gossip, containerPort: 7382}
        - {name: gossip-udp, containerPort: 7382, protocol: UDP}
        {{- with .Values.appPort }}
        - {name: app, containerPort: {{ int . }}}
        {{- end }}
      # /healthz depends neither on other members nor on data, so a member that is loading is never killed.
      startupProbe:
        httpGet: {path: /healthz, port: https, scheme: HTTPS}
        periodSeconds: 2
        timeoutSeconds: 5
        failureThreshold: 150
      livenessProbe:
        httpGet: {path: /healthz, port: https, scheme: HTTPS}
        periodSeconds: 10
        timeoutSeconds: 5
        failureThreshold: 6
      readinessProbe:
        httpGet: {path: /readyz, port: https, scheme: HTTPS}
        periodSeconds: 2
        timeoutSeconds: 5
      resources: {{ toJson .Values.resources }}
      volumeMounts:
        - {name: data, mountPath: /data}
        - {name: tmp, mountPath: /tmp}
        - {name: config, mountPath: /etc/spacegrid/config, readOnly: true}
        - {name: certs, mountPath: /etc/spacegrid/certs, readOnly: true}
        - {name: users, mountPath: /etc/spacegrid/users, readOnly: true}
        {{- if .Values.files.existingSecret }}
        - {name: secrets, mountPath: /etc/spacegrid/secrets, readOnly: true}
        {{- end }}
  volumes:
    - {name: tmp, emptyDir: {}}
    - {name: config, configMap: {name: {{ quote .Release.Name }}}}
    - name: certs
      projected:
        defaultMode: 0440
        sources:
          {{- with .Values.certs.authoritySecret }}
          - secret: {name: {{ quote . }}, items: [{key: tls.crt, path: ca.crt}, {key: tls.key, path: ca.key}]}
          - secret: {name: {{ include "spacegrid.certsSecret" $ }}, items: [{key: gossip.key, path: gossip.key}]}
          {{- else }}
          - secret: {name: {{ include "spacegrid.certsSecret" . }}}
          {{- end }}
    - {name: users, secret: {secretName: {{ include "spacegrid.usersSecret" . }}, defaultMode: 0440}}
    {{- with .Values.files.existingSecret }}
    - {name: secrets, secret: {secretName: {{ quote . }}, defaultMode: 0440}}
    {{- end }}
{{- end -}}

apiVersion: apps/v1
kind: StatefulSet
metadata:
  {{- include "spacegrid.metadata" (list . "") | nindent 2 }}
spec:
  replicas: {{ int .Values.replicas }}
  serviceName: {{ .Release.Name }}-members
  # No member is ready before the others run, so an ordered start would never form a cluster.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      {{- include "spacegrid.selector" (list . "member") | nindent 6 }}
  template:
    {{- include "spacegrid.pod" (list . "spacegrid.memberPod" .Values.podPatch) | nindent 4 }}
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        {{- with .Values.storage.className }}
        storageClassName: {{ quote . }}
        {{- end }}
        resources:
          requests: {storage: {{ .Values.storage.size }}}
---
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  {{- include "spacegrid.metadata" (list . "") | nindent 2 }}
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      {{- include "spacegrid.selector" (list . "member") | nindent 6 }}
