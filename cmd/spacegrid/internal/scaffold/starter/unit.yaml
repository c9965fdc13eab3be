# spacegrid unit run unit.yaml adds workers to the running grid, and follows the load.
unit: starter
run: [./bin/starter]
instances: {min: 3, max: 10}
target: {concurrency: 40}
# With this line it starts a grid of its own, which keeps its data in data/. Stop spacegrid dev first.
# For PostgreSQL, write --database=env:DATABASE_URL.
# members: {min: 3, app: 8080, args: [--database=none]}
