# Spacegrid for kubectl and kustomize: docs/kubernetes.md. It needs the namespace spacegrid, and in
# it the Secrets spacegrid-certs and spacegrid-users.
# Rendered from the chart by: make chart-update
---
# Source: spacegrid/templates/network.yaml
apiVersion: networking.k8s.io/v1
kind: NetworkPolicy
metadata:
  name: "spacegrid"
  namespace: "spacegrid"
  labels:
    app.kubernetes.io/name: spacegrid
    app.kubernetes.io/instance: "spacegrid"
    app.kubernetes.io/version: "0.8.0-dev"
spec:
  podSelector:
    matchLabels:
      app.kubernetes.io/name: spacegrid
      app.kubernetes.io/instance: "spacegrid"
      app.kubernetes.io/component: member
  policyTypes: [Ingress]
  ingress:
    - from:
        - podSelector:
            matchLabels:
              app.kubernetes.io/name: spacegrid
              app.kubernetes.io/instance: "spacegrid"
    - ports:
        - port: 7379
        - port: 7380
        - port: 7381

---
# Source: spacegrid/templates/members.yaml
apiVersion: policy/v1
kind: PodDisruptionBudget
metadata:
  name: "spacegrid"
  namespace: "spacegrid"
  labels:
    app.kubernetes.io/name: spacegrid
    app.kubernetes.io/instance: "spacegrid"
    app.kubernetes.io/version: "0.8.0-dev"
spec:
  maxUnavailable: 1
  selector:
    matchLabels:
      app.kubernetes.io/name: spacegrid
      app.kubernetes.io/instance: "spacegrid"
      app.kubernetes.io/component: member

---
# Source: spacegrid/templates/account.yaml
apiVersion: v1
kind: ServiceAccount
metadata:
  name: "spacegrid"
  namespace: "spacegrid"
  labels:
    app.kubernetes.io/name: spacegrid
    app.kubernetes.io/instance: "spacegrid"
    app.kubernetes.io/version: "0.8.0-dev"
---
# Source: spacegrid/templates/config.yaml
apiVersion: v1
kind: ConfigMap
metadata:
  name: "spacegrid"
  namespace: "spacegrid"
  labels:
    app.kubernetes.io/name: spacegrid
    app.kubernetes.io/instance: "spacegrid"
    app.kubernetes.io/version: "0.8.0-dev"
data:
  spacegrid.yaml: |
    after-leave: wait
    allow-host:
    - spacegrid
    - spacegrid.spacegrid
    - spacegrid.spacegrid.svc
    - spacegrid.spacegrid.svc.cluster.local
    apply: /etc/spacegrid/config/grid.yaml
    certs: /etc/spacegrid/certs
    dir: /data
    join: spacegrid-members:7382
    secrets-dir: /etc/spacegrid/secrets
    expect: 3
  grid.yaml: |
    users:
      admin:
        rules:
        - admin
        token-file: /etc/spacegrid/users/admin
      monitor:
        rules:
        - monitor
        token-file: /etc/spacegrid/users/monitor
      operator:
        rules:
        - operate
        token-file: /etc/spacegrid/users/operator

---
# Source: spacegrid/templates/account.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRole
metadata:
  name: spacegrid:spacegrid:spacegrid
rules:
  - {apiGroups: [""], resources: [nodes], verbs: [get]}
---
# Source: spacegrid/templates/account.yaml
apiVersion: rbac.authorization.k8s.io/v1
kind: ClusterRoleBinding
metadata:
  name: spacegrid:spacegrid:spacegrid
roleRef: {apiGroup: rbac.authorization.k8s.io, kind: ClusterRole, name: "spacegrid:spacegrid:spacegrid"}
subjects:
  - {kind: ServiceAccount, name: "spacegrid", namespace: "spacegrid"}

---
# Source: spacegrid/templates/network.yaml
# Clients reach a ready member through this Service.
apiVersion: v1
kind: Service
metadata:
  name: "spacegrid"
  namespace: "spacegrid"
  labels:
    app.kubernetes.io/name: spacegrid
    app.kubernetes.io/instance: "spacegrid"
    app.kubernetes.io/version: "0.8.0-dev"
spec:
  type: ClusterIP
  selector:
    app.kubernetes.io/name: spacegrid
    app.kubernetes.io/instance: "spacegrid"
    app.kubernetes.io/component: member
  ports:
    - {name: redis, port: 7379}
    - {name: https, port: 7380}
    - {name: grid, port: 7381}
---
# Source: spacegrid/templates/network.yaml
# Members find each other through this one, before they are ready.
apiVersion: v1
kind: Service
metadata:
  name: "spacegrid-members"
  namespace: "spacegrid"
  labels:
    app.kubernetes.io/name: spacegrid
    app.kubernetes.io/instance: "spacegrid"
    app.kubernetes.io/version: "0.8.0-dev"
spec:
  clusterIP: None
  publishNotReadyAddresses: true
  selector:
    app.kubernetes.io/name: spacegrid
    app.kubernetes.io/instance: "spacegrid"
    app.kubernetes.io/component: member
  ports:
    - {name: gossip, port: 7382}
---
# Source: spacegrid/templates/members.yaml
apiVersion: apps/v1
kind: StatefulSet
metadata:
  name: "spacegrid"
  namespace: "spacegrid"
  labels:
    app.kubernetes.io/name: spacegrid
    app.kubernetes.io/instance: "spacegrid"
    app.kubernetes.io/version: "0.8.0-dev"
spec:
  replicas: 3
  serviceName: spacegrid-members
  # No member is ready before the others run, so an ordered start would never form a cluster.
  podManagementPolicy: Parallel
  selector:
    matchLabels:
      app.kubernetes.io/name: spacegrid
      app.kubernetes.io/instance: "spacegrid"
      app.kubernetes.io/component: member
  template:
    metadata:
      annotations:
        checksum/config: 4b21b75fc42a3ea1871d76de7d1aa8a6fa6f585db5b6773e74a16a2795f8b6ba
      labels:
        app.kubernetes.io/component: member
        app.kubernetes.io/instance: spacegrid
        app.kubernetes.io/name: spacegrid
    spec:
      automountServiceAccountToken: true
      containers:
      - args:
        - --config=/etc/spacegrid/config/spacegrid.yaml
        - --name=$(POD_NAME)
        - --advertise=$(POD_IP)
        - --zone-from-node=$(NODE_NAME)
        command:
        - spacegrid
        - serve
        env:
        - name: POD_NAME
          valueFrom:
            fieldRef:
              fieldPath: metadata.name
        - name: POD_IP
          valueFrom:
            fieldRef:
              fieldPath: status.podIP
        - name: NODE_NAME
          valueFrom:
            fieldRef:
              fieldPath: spec.nodeName
        - name: SPACEGRID_ADMIN
          value: /data
        image: spacegrid:0.8.0-dev
        imagePullPolicy: IfNotPresent
        livenessProbe:
          failureThreshold: 6
          httpGet:
            path: /healthz
            port: https
            scheme: HTTPS
          periodSeconds: 10
          timeoutSeconds: 5
        name: spacegrid
        ports:
        - containerPort: 7379
          name: redis
        - containerPort: 7380
          name: https
        - containerPort: 7381
          name: grid
        - containerPort: 7382
          name: gossip
        - containerPort: 7382
          name: gossip-udp
          protocol: UDP
        readinessProbe:
          httpGet:
            path: /readyz
            port: https
            scheme: HTTPS
          periodSeconds: 2
          timeoutSeconds: 5
        resources:
          limits:
            memory: 1Gi
          requests:
            cpu: 250m
            memory: 1Gi
        securityContext:
          allowPrivilegeEscalation: false
          capabilities:
            drop:
            - ALL
          readOnlyRootFilesystem: true
        startupProbe:
          failureThreshold: 150
          httpGet:
            path: /healthz
            port: https
            scheme: HTTPS
          periodSeconds: 2
          timeoutSeconds: 5
        terminationMessagePolicy: FallbackToLogsOnError
        volumeMounts:
        - mountPath: /data
          name: data
        - mountPath: /tmp
          name: tmp
        - mountPath: /etc/spacegrid/config
          name: config
          readOnly: true
        - mountPath: /etc/spacegrid/certs
          name: certs
          readOnly: true
        - mountPath: /etc/spacegrid/users
          name: users
          readOnly: true
      enableServiceLinks: false
      securityContext:
        fsGroup: 65532
        fsGroupChangePolicy: OnRootMismatch
        runAsGroup: 65532
        runAsNonRoot: true
        runAsUser: 65532
        seccompProfile:
          type: RuntimeDefault
      serviceAccountName: spacegrid
      terminationGracePeriodSeconds: 60
      topologySpreadConstraints:
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: member
            app.kubernetes.io/instance: spacegrid
            app.kubernetes.io/name: spacegrid
        maxSkew: 1
        nodeTaintsPolicy: Honor
        topologyKey: kubernetes.io/hostname
        whenUnsatisfiable: DoNotSchedule
      - labelSelector:
          matchLabels:
            app.kubernetes.io/component: member
            app.kubernetes.io/instance: spacegrid
            app.kubernetes.io/name: spacegrid
        maxSkew: 1
        topologyKey: topology.kubernetes.io/zone
        whenUnsatisfiable: ScheduleAnyway
      volumes:
      - emptyDir: {}
        name: tmp
      - configMap:
          name: spacegrid
        name: config
      - name: certs
        projected:
          defaultMode: 288
          sources:
          - secret:
              name: spacegrid-certs
      - name: users
        secret:
          defaultMode: 288
          secretName: spacegrid-users
  volumeClaimTemplates:
    - apiVersion: v1
      kind: PersistentVolumeClaim
      metadata:
        name: data
      spec:
        accessModes: [ReadWriteOnce]
        resources:
          requests: {storage: 10Gi}
