#!/usr/bin/env bash
# Installs current servers for the slow tests from conda-forge, each into .tools/NAME. docs/operate/versions.md lists the
# pinned versions.
#
#	tools/scripts/conda.sh rabbitmq-server postgresql seaweedfs
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"

# reachable FOLDER reports whether every user may pass through all folders above it.
reachable() {
	local folder=$1
	while folder=$(dirname "$folder") && [ "$folder" != / ]; do
		[ -n "$(find -H "$folder" -maxdepth 0 -perm -o=x)" ] || return 1
	done
}

install() {
	have micromamba || die "$name is missing: install micromamba, which fetches it from conda-forge"
	say "installing $pin (once)"
	local prefix=$dir
	# Under root, PostgreSQL runs as another user, who cannot read a checkout in root's home.
	if [ "$name" = postgresql ] && [ "$(id -u)" -eq 0 ] && ! reachable "$dir"; then
		prefix=/opt/footfall-test-$name-$(sha256sum <<<"$dir" | cut -c 1-8)
		rm -rf "$prefix"
		ln -s "$prefix" "$dir"
	fi
	(umask 022 && micromamba create --yes --quiet --prefix "$prefix" --override-channels --channel conda-forge "$pin" >&2) ||
		die "micromamba could not install $pin (see above): check the network and the disk, then run the same command again"
}

for name; do
	case $name in
	rabbitmq-server) pin=rabbitmq-server=4.2.5 program=rabbitmq-server ;;
	postgresql) pin=postgresql=18.6 program=initdb ;;
	seaweedfs) pin=seaweedfs=4.18 program=weed ;;
	*) die "tools/scripts/conda.sh: $name is unknown: use rabbitmq-server, postgresql or seaweedfs" ;;
	esac
	dir=$root/.tools/$name
	install_once "$dir" <(echo "$pin") "bin/$program"
done
