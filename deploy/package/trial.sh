#!/bin/sh
# Installs, upgrades and removes the packages in a Debian that runs under systemd. TestFull_Release starts it in a container,
# with the packages and the data of version 0.4.0 in the directory /trial.
set -eux
cd /trial

stopped() { [ "$(systemctl is-active chronik)" = inactive ]; }
records() { chronik health --wait 60s >/dev/null && chronik consume kept --from-beginning --exit-at-end | wc -l; }
process() { systemctl show --property MainPID --value chronik; }

: "A new package explains how to start the node, and does not start it."
dpkg --install old.deb >out
grep 'systemctl enable --now chronik' out
stopped
[ "$(stat --format %U:%G:%a /var/lib/chronik)" = chronik:chronik:700 ]
[ "$(stat --format %U:%a /usr/bin/chronik /etc/chronik/chronik.toml | xargs)" = "root:755 root:644" ]
grep '^=* go.etcd.io/raft' /usr/share/doc/chronik/copyright
systemd-analyze verify /usr/lib/systemd/system/chronik.service
zcat /usr/share/man/man1/chronik-topic-create.1.gz | grep 'chronik topic create orders'
bash -c '. /usr/share/bash-completion/completions/chronik && complete -p chronik'

: "An upgrade keeps the data and a changed configuration, and restarts the node."
tar --extract --file 0.4.0.tar.gz --directory /var/lib/chronik --no-same-owner
chown -R chronik:chronik /var/lib/chronik
echo '# changed by the administrator' >>/etc/chronik/chronik.toml
systemctl enable --now chronik
[ "$(records)" = 300 ]
before=$(process)
dpkg --install new.deb
[ "$(process)" != "$before" ]
[ "$(records)" = 300 ]
[ "$(stat --format %U "/proc/$(process)")" = chronik ]
tail -n 1 /etc/chronik/chronik.toml | grep 'changed by the administrator'

: "A node that panics is restarted. A node with a wrong command line is not."
before=$(process)
systemctl kill --signal QUIT chronik
[ "$(records)" = 300 ]
[ "$(process)" != "$before" ]
mkdir /run/systemd/system/chronik.service.d
printf '[Service]\nExecStart=\nExecStart=/usr/bin/chronik start --no-such-flag\n' >/run/systemd/system/chronik.service.d/wrong.conf
systemctl daemon-reload
systemctl restart chronik
sleep 3
[ "$(systemctl show --property Result,NRestarts,ExecMainStatus chronik | sort | xargs)" = "ExecMainStatus=2 NRestarts=0 Result=exit-code" ]
rm -r /run/systemd/system/chronik.service.d
systemctl daemon-reload

: "The data directory can be a mount point, and the object store a directory elsewhere."
mkdir /disk
mount -t tmpfs tmpfs /disk
mv /var/lib/chronik/* /disk
mount --bind /disk /var/lib/chronik
install -d -o chronik /srv/backups
store=file:///srv/backups/chronik
echo "CHRONIK_OBJECT_STORE_URL=$store" >/etc/chronik/environment
systemctl start chronik
[ "$(records)" = 300 ]
chronik backup now kept
chronik backup verify --from "$store"
systemctl stop chronik
umount /var/lib/chronik
mv /disk/* /var/lib/chronik
umount /disk
rm /etc/chronik/environment
systemctl start chronik
[ "$(records)" = 300 ]

: "A removed package leaves the data and the configuration."
dpkg --remove chronik >out
grep 'the data stays in /var/lib/chronik' out
stopped
dpkg --install new.deb
systemctl start chronik
[ "$(records)" = 300 ]

: "A purge removes the configuration, and leaves the data."
dpkg --purge chronik >out
grep 'the data stays in /var/lib/chronik' out
[ -s /var/lib/chronik/store.id ]
[ ! -e /etc/chronik ]
rm -r /var/lib/chronik

: "The .rpm does the same. This system has no .rpm for its dependencies."
rpm --install --nodeps new.rpm >out
grep 'systemctl enable --now chronik' out
tar --extract --file 0.4.0.tar.gz --directory /var/lib/chronik --no-same-owner
chown -R chronik:chronik /var/lib/chronik
echo '# changed by the administrator' >>/etc/chronik/chronik.toml
systemctl enable --now chronik
[ "$(records)" = 300 ]
before=$(process)
rpm --upgrade --nodeps --replacepkgs new.rpm
[ "$(process)" != "$before" ]
[ "$(records)" = 300 ]
tail -n 1 /etc/chronik/chronik.toml | grep 'changed by the administrator'
rpm --erase chronik >out
grep 'the data stays in /var/lib/chronik' out
stopped
[ -e /var/lib/chronik/store.id ]
echo "the trial is complete"
