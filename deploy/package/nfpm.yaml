# The content of the .deb and .rpm packages. deploy/release.sh sets the variables:
# FILES is a directory like an unpacked release archive, EXTRA has the man pages, the shell completions and the unit.
name: chronik
arch: ${ARCH}
version: ${VERSION}
release: "1"
section: net
priority: optional
maintainer: The Chronik developers
homepage: ${HOMEPAGE}
license: Apache-2.0
description: |-
  Kafka-compatible streaming broker
  A write is acknowledged when a majority of the replicas has it on disk.
  A node that was away, restored from a backup or wiped catches up by itself.
recommends:
  - systemd
scripts:
  postinstall: deploy/package/postinstall.sh
  preremove: deploy/package/preremove.sh
  postremove: deploy/package/postremove.sh
rpm:
  buildhost: localhost
  summary: Kafka-compatible streaming broker
overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [/usr/sbin/useradd]
contents:
  - {src: "${FILES}/chronik", dst: /usr/bin/chronik, expand: true}
  - {src: "${EXTRA}/chronik.service", dst: /usr/lib/systemd/system/chronik.service, expand: true}
  # An upgrade keeps a changed configuration.
  - {src: "${FILES}/deploy/chronik.toml", dst: /etc/chronik/chronik.toml, type: config|noreplace, expand: true}

  - {src: "${EXTRA}/man", dst: /usr/share/man/man1, type: tree, expand: true}
  - {src: "${EXTRA}/completion/bash", dst: /usr/share/bash-completion/completions/chronik, expand: true}
  - {src: "${EXTRA}/completion/fish", dst: /usr/share/fish/vendor_completions.d/chronik.fish, expand: true}
  - {src: "${EXTRA}/completion/zsh", dst: /usr/share/zsh/vendor-completions/_chronik, packager: deb, expand: true}
  - {src: "${EXTRA}/completion/zsh", dst: /usr/share/zsh/site-functions/_chronik, packager: rpm, expand: true}

  - {src: "${FILES}/NOTICES.txt", dst: /usr/share/doc/chronik/copyright, expand: true}
  - {src: "${FILES}/LICENSE", dst: /usr/share/doc/chronik/LICENSE, expand: true} # the README links to it
  - {src: "${FILES}/README.md", dst: /usr/share/doc/chronik/README.md, expand: true}
  - {src: "${FILES}/CHANGELOG.md", dst: /usr/share/doc/chronik/CHANGELOG.md, expand: true}
  - {src: "${FILES}/SECURITY.md", dst: /usr/share/doc/chronik/SECURITY.md, expand: true}
  - {src: "${FILES}/docs", dst: /usr/share/doc/chronik/docs, type: tree, expand: true}
  - {src: "${FILES}/examples", dst: /usr/share/doc/chronik/examples, type: tree, expand: true}
  - {src: "${FILES}/deploy", dst: /usr/share/doc/chronik/deploy, type: tree, expand: true}
