# Scales workers.yaml to the number that the grid asks for. Store the limits and targets first:
#   spacegrid unit apply shop.yaml
apiVersion: keda.sh/v1alpha1
kind: ScaledObject
metadata:
  name: shop-workers
spec:
  scaleTargetRef:
    name: shop-workers
  minReplicaCount: 0 # the members answer while there is no worker
  maxReplicaCount: 100 # only a ceiling: the declaration has the limits
  pollingInterval: 2 # seconds, for the step from no worker to one
  cooldownPeriod: 60 # seconds, for the step from one worker to none
  advanced:
    horizontalPodAutoscalerConfig:
      behavior:
        scaleUp: # the whole step at once; by default it at most doubles or adds four pods
          stabilizationWindowSeconds: 0
          policies:
            - {type: Pods, value: 100, periodSeconds: 15}
        scaleDown:
          stabilizationWindowSeconds: 60 # takes the place of down_after
          policies:
            - {type: Percent, value: 50, periodSeconds: 15}
  triggers:
    - type: metrics-api
      metricType: AverageValue # with a target of 1, the replicas equal the value
      metadata:
        url: http://shop.default.svc:7380/v1/units/shop/load # KEDA runs in another namespace
        valueLocation: workers
        targetValue: "1"
