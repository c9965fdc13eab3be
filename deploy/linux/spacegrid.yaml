# The keys are the flags of `spacegrid serve`. Check this file with:
#   spacegrid config check /etc/spacegrid/spacegrid.yaml
# As it is, it runs a grid of one member, on loopback.
dir: /var/lib/spacegrid

# For a cluster, set these before the first start:
# name: m1
# advertise: 10.0.0.1
# join: [10.0.0.1:7382, 10.0.0.2:7382, 10.0.0.3:7382]
# expect: 3
# certs: /etc/spacegrid/certs
