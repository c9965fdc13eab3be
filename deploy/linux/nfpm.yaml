# The .deb and .rpm of `make dist`, which sets the variables.
name: spacegrid
version: ${VERSION}
arch: ${ARCH}
section: database
priority: optional
maintainer: Spacegrid maintainers
description: In-memory data grid for space-based architecture
license: Apache-2.0
umask: 0o022
contents:
  - {src: "bin/linux-${ARCH}/spacegrid", dst: /usr/bin/spacegrid, expand: true}
  - {src: deploy/linux/spacegrid.service, dst: /usr/lib/systemd/system/spacegrid.service}
  - {src: deploy/linux/spacegrid.yaml, dst: /etc/spacegrid/spacegrid.yaml, type: config|noreplace}
  - {src: "bin/spacegrid-${VERSION}-source.tar.gz", dst: "/usr/share/spacegrid/spacegrid-${VERSION}-source.tar.gz", expand: true}
  - {src: LICENSE, dst: /usr/share/doc/spacegrid/copyright}
scripts:
  postinstall: deploy/linux/postinstall.sh
  preremove: deploy/linux/preremove.sh
overrides:
  deb: {depends: [passwd], recommends: [ca-certificates]}
  rpm: {depends: [shadow-utils], recommends: [ca-certificates]}
