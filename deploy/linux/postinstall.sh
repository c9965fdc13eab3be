#!/bin/sh
# Neither starts nor restarts the member: a new one needs its settings first, and members are
# upgraded one at a time.
set -e
getent group spacegrid >/dev/null || groupadd --system spacegrid
getent passwd spacegrid >/dev/null ||
	useradd --system --gid spacegrid --home-dir /var/lib/spacegrid --no-create-home --shell /usr/sbin/nologin spacegrid
[ ! -d /run/systemd/system ] || systemctl daemon-reload
