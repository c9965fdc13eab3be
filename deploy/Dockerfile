# An image for a program with units. Build the program without cgo, in the directory of the build:
#
#   CGO_ENABLED=0 GOOS=linux go build -o shop .
#   docker build --build-arg BASE=spacegrid:VERSION --build-arg PROGRAM=shop -t shop:1.0.0 .
#
# Keep Spacegrid's image as the base: the chart's hook and `kubectl exec` run the spacegrid in it.
ARG BASE
FROM ${BASE}
ARG PROGRAM
COPY ${PROGRAM} /usr/local/bin/
