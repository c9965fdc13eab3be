# Clients reach a ready member through this Service.
apiVersion: v1
kind: Service
metadata:
  {{- include "spacegrid.metadata" (list . "") | nindent 2 }}
  {{- with .Values.service.annotations }}
  annotations: {{ toJson . }}
  {{- end }}
spec:
  {{- include "spacegrid.serviceType" .Values.service | nindent 2 }}
  selector:
    {{- include "spacegrid.selector" (list . "member") | nindent 4 }}
  ports:
    - {name: redis, port: 7379}
    - {name: https, port: 7380}
    - {name: grid, port: 7381}
    {{- with .Values.appPort }}
    - {name: app, port: {{ int . }}}
    {{- end }}
---
# Members find each other through this one, before they are ready.
apiVersion: v1
kind: Service
metadata:
  {{- include "spacegrid.metadata" (list . "-members") | nindent 2 }}
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    {{- include "spacegrid.selector" (list . "member") | nindent 4 }}
  ports:
    - {name: gossip, port: 7382}
{{- if .Values.networkPolicy.enabled }}
---
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  {{- include "spacegrid.metadata" (list . "") | nindent 2 }}
spec:
  podSelector:
    matchLabels:
      {{- include "spacegrid.selector" (list . "member") | nindent 6 }}
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              {{- include "spacegrid.selector" (list . "") | nindent 14 }}
    - ports:
        - port: 7379
        - port: 7380
        - port: 7381
        {{- with .Values.appPort }}
        - port: {{ int . }}
        {{- end }}
      {{- with .Values.networkPolicy.clients }}
      from: {{ toJson . }}
      {{- end }}
{{- end }}
