# The workers of the unit "shop". scaledobject.yaml sets their number, so there is no "replicas".
# The members run elsewhere, for example in a StatefulSet, behind a Service named "shop".
apiVersion: apps/v1
kind: Deployment
metadata:
  name: shop-workers
spec:
  selector:
    matchLabels: {app: shop-worker}
  strategy:
    type: RollingUpdate
    rollingUpdate: {maxUnavailable: 0, maxSurge: 25%} # an old worker stops only when a new one is ready
  template:
    metadata:
      labels: {app: shop-worker}
    spec:
      terminationGracePeriodSeconds: 30 # more than --drain-delay and the unit's Grace together
      containers:
        - name: worker
          image: registry.example/shop:1.0.0 # its entry point calls member.Main
          args:
            - --worker
            - --addr=shop:7381
            - --name=$(POD_NAME)
            - --http=:7380
            - --insecure # in a secured grid, replace this with --ca and --token-file
          env:
            - name: POD_NAME
              valueFrom:
                fieldRef: {fieldPath: metadata.name}
          ports:
            - {name: http, containerPort: 7380}
          readinessProbe:
            httpGet: {path: /readyz, port: http}
            periodSeconds: 1
          livenessProbe:
            httpGet: {path: /healthz, port: http}
            periodSeconds: 10
          resources: # target.cpu is a share of the limit
            requests: {cpu: "1", memory: 512Mi}
            limits: {cpu: "1", memory: 512Mi}
