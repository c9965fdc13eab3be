image: {repository: shop, tag: 1.0.0, pullSecrets: [registry]}
program: [shop]
appPort: 8080
replicas: 5
storage: {className: fast}
config: {log_format: json, allow-host: grid.shop.example, alarm-backlog: 1000000000}
apply:
  users:
    shop: {rules: ["own:orders*"], token-file: /etc/spacegrid/secrets/shop}
env: [{name: OTEL_SERVICE_NAME, value: shop}]
envFrom: [{secretRef: {name: bucket}}]
certs: {authoritySecret: authority}
files: {existingSecret: files}
backup: {to: "s3://bucket/shop"}
service: {type: LoadBalancer, annotations: {team: shop}}
networkPolicy:
  clients: [{namespaceSelector: {matchLabels: {team: shop}}}]
metrics: {podMonitor: true, rules: true, labels: {release: prometheus}}
workers:
  units: [shop]
  keda: {prometheus: "http://prometheus.monitoring.svc:9090"}
podPatch:
  spec:
    nodeSelector: {pool: memory}
    volumes: [{name: copies, emptyDir: {}}]
    containers:
      - {name: spacegrid, volumeMounts: [{name: copies, mountPath: /copies}]}
      - {name: sidecar, image: sidecar}
