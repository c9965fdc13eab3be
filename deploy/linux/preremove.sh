#!/bin/sh
# Stops the member at a removal, which dpkg calls "remove" and rpm "0". The data and its user stay.
set -e
case $1 in
remove | 0) [ ! -d /run/systemd/system ] || systemctl disable --now spacegrid.service ;;
esac
