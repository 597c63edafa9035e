#!/bin/sh
# Runs after the files were removed. The argument is "remove" or "purge" in a .deb, and 0 in an .rpm.
# Even a purge keeps the data, because it may be the last copy of records, and apt purges many packages at once.
set -e

data=/var/lib/chronik
[ ! -d /run/systemd/system ] || systemctl daemon-reload

case "$1" in
remove | 0)
  [ ! -d "$data" ] || echo "chronik: the data stays in $data, and your changed settings in /etc/chronik"
  ;;
purge)
  [ ! -d "$data" ] || echo "chronik: the data stays in $data; delete it yourself if nobody needs it"
  ;;
esac
