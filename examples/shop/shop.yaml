unit: shop
run: [../../bin/shop]
instances: {min: 3, max: 20}
target: {concurrency: 3, cpu: 0.7} # for each instance, which has four runs
down_after: 15s
members: {min: 3, max: 3, dir: .spacegrid/data, app: 8080}
