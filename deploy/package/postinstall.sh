#!/bin/sh
# Runs after the files were installed. The arguments of a .deb are "configure" and the version before, if there was one.
# The argument of an .rpm is 1 for a new package and 2 for an upgrade.
set -e

getent passwd chronik >/dev/null || useradd --system --user-group --no-create-home --home-dir /var/lib/chronik \
  --shell /usr/sbin/nologin --comment "Chronik broker" chronik
[ -e /var/lib/chronik ] || install -d -m 0700 -o chronik -g chronik /var/lib/chronik

[ ! -d /run/systemd/system ] || systemctl daemon-reload

case "$1 $2" in
"configure " | "1 ")
  # A start gives the data directory to the node id of the sample configuration. So the administrator starts the node.
  echo "chronik: edit /etc/chronik/chronik.toml if this node belongs to a cluster, then: systemctl enable --now chronik"
  echo "chronik: only for a new cluster, then run on one node: chronik cluster init --local /var/lib/chronik"
  ;;
"configure "* | "2 ")
  [ ! -d /run/systemd/system ] || systemctl try-restart chronik.service ||
    echo "chronik: the new version did not start: see journalctl -u chronik" >&2
  ;;
esac
