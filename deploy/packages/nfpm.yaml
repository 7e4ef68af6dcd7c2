# The .deb and the .rpm: see systemPackage in system.go, which sets the variables.
name: tally
version: ${VERSION}
arch: ${PROCESSOR}
section: database
maintainer: Tally <tally@localhost>
license: not chosen yet
description: |
  A replicated store for group counters
  Tally keeps named 64-bit integers, such as likes, seats and quotas, on a cluster of nodes. Clients
  set, increase, read and watch them over HTTP.

rpm:
  summary: A replicated store for group counters
  group: Applications/Databases
  buildhost: localhost

# For an identity provider.
recommends: [ca-certificates]

overrides:
  deb:
    depends: [passwd]
  rpm:
    depends: [shadow-utils]

scripts:
  postinstall: scripts/postinstall.sh
  preremove: scripts/preremove.sh
  postremove: scripts/postremove.sh

contents:
  - src: ${BINARY}
    dst: /usr/bin/tally
    file_info: {mode: 0755}
  - src: tally.yaml
    dst: /etc/tally/tally.yaml
    type: config|noreplace
    file_info: {mode: 0644}
  - src: tally.service
    dst: /usr/lib/systemd/system/tally.service
    file_info: {mode: 0644}
  - src: ${SHARE}/man/*.gz
    dst: /usr/share/man/man1/
    file_info: {mode: 0644}
  - src: ${SHARE}/completion/tally.bash
    dst: /usr/share/bash-completion/completions/tally
    file_info: {mode: 0644}
  - src: ${SHARE}/completion/_tally
    dst: /usr/share/zsh/vendor-completions/_tally
    file_info: {mode: 0644}
    packager: deb
  - src: ${SHARE}/completion/_tally
    dst: /usr/share/zsh/site-functions/_tally
    file_info: {mode: 0644}
    packager: rpm
  - src: ${SHARE}/completion/tally.fish
    dst: /usr/share/fish/vendor_completions.d/tally.fish
    file_info: {mode: 0644}
  - src: tally-backup.service
    dst: /usr/share/tally/tally-backup.service
    file_info: {mode: 0644}
  - src: tally-backup.timer
    dst: /usr/share/tally/tally-backup.timer
    file_info: {mode: 0644}
  - src: ../prometheus/alerts.yaml
    dst: /usr/share/tally/alerts.yaml
    file_info: {mode: 0644}
  - src: ../caddy/Caddyfile
    dst: /usr/share/tally/Caddyfile
    file_info: {mode: 0644}
  - src: ../sysctl/tally-proxy.conf
    dst: /usr/share/tally/tally-proxy.conf
    file_info: {mode: 0644}
  - src: ${SHARE}/tally.yaml
    dst: /usr/share/doc/tally/tally.yaml
    file_info: {mode: 0644}
  - src: ${SHARE}/third-party-licenses.txt
    dst: /usr/share/doc/tally/copyright
    file_info: {mode: 0644}
