#!/usr/bin/env bash
# Installs the named programs with apt if they are missing, and keeps servers from starting by themselves. Tests and make
# targets start their own (deploy/local).
#
#	tools/scripts/servers.sh rabbitmq postgres pgbouncer prometheus chromium java maven node
set -euo pipefail
# shellcheck source=tools/scripts/lib.sh
. "$(dirname "$0")/lib.sh"

# describe SERVER sets the server's title, its Debian packages, the units that must not start by themselves, a container
# image with it, and the function found, which reports whether deploy/local would find it.
describe() {
	case $1 in
	rabbitmq)
		title=RabbitMQ package=rabbitmq-server units='rabbitmq-server.service epmd.service epmd.socket' image=rabbitmq:3-management
		found() {
			local sbin
			for sbin in /usr/lib/rabbitmq/lib/rabbitmq_server-*/sbin "$(dirname "$(readlink -f "$(command -v rabbitmq-server)")")"; do
				[ ! -e "$sbin/rabbitmq-env" ] || return 0
			done
			return 1
		}
		;;
	postgres)
		title=PostgreSQL package=postgresql units='postgresql.service' image=postgres:17
		found() { compgen -G '/usr/lib/postgresql/*/bin/initdb' >/dev/null || have initdb; }
		;;
	pgbouncer)
		title=PgBouncer package=pgbouncer units='pgbouncer.service' image=debian:stable
		found() { [ -x /usr/sbin/pgbouncer ] || have pgbouncer; }
		;;
	prometheus)
		title=Prometheus package=prometheus units='prometheus.service' image=prom/prometheus:v3.5.0
		found() { have prometheus && have promtool; }
		;;
	chromium)
		# Only a browser without a window is installed; an existing Chrome does as well.
		title=Chromium package=chromium-headless-shell units='' image=chromedp/headless-shell
		found() { have chromium-headless-shell || have chromium || have google-chrome; }
		;;
	java)
		title=Java package=default-jre-headless units='' image=eclipse-temurin:21-jre
		found() { have java; }
		;;
	maven)
		title=Maven package='default-jdk-headless maven' units='' image=maven:3-eclipse-temurin-21
		found() { have mvn && have javac; }
		;;
	node)
		title=Node.js package='nodejs npm' units='' image=node:24
		found() { have node && have npm; }
		;;
	*) die "tools/scripts/servers.sh: $1 is unknown: use rabbitmq, postgres, pgbouncer, prometheus, chromium, java, maven or node" ;;
	esac
}

# Debian's packages start their services unless this program exits with 101. An existing one is kept aside during the
# installation. If a run is killed meanwhile, the next one restores it.
policy=/usr/sbin/policy-rc.d
before=$policy.before-footfall
none=$policy.none-before-footfall

restore_policy() {
	if [ -e "$before" ]; then mv -f "$before" "$policy"; fi
	if [ -e "$none" ]; then rm -f "$policy" "$none"; fi
}

forbid_starts() {
	restore_policy
	if [ -e "$policy" ]; then
		# The one in a container often forbids everything already.
		"$policy" "$package" start >/dev/null 2>&1 || [ $? -ne 101 ] || return 0
		cp -p "$policy" "$before.part" && mv "$before.part" "$before"
	else
		touch "$none"
	fi
	printf '#!/bin/sh\nexit 101\n' >"$policy.part" && chmod 755 "$policy.part" && mv "$policy.part" "$policy"
}

install() {
	[ "$(id -u)" -eq 0 ] && have apt-get || return 1
	local unit new=
	for unit in $units; do
		[ -e "/lib/systemd/system/$unit" ] || new="$new $unit"
	done
	trap restore_policy EXIT
	forbid_starts
	# shellcheck disable=SC2086 # it may be several
	apt_install $package || return 1
	# New services must not start at the next boot either.
	for unit in $new; do
		! have systemctl || systemctl disable --quiet "$unit" >/dev/null 2>&1 || true
		update-rc.d "${unit%.*}" disable >/dev/null 2>&1 || true
	done
}

for server; do
	describe "$server"
	found && continue
	# Only one run on this machine installs at a time. A second one then finds the server.
	exec 9</usr/sbin
	flock 9
	found && continue
	install || true
	found && say "$title is installed${units:+ (its service stays off)}" && continue
	hint="install it (Debian, Ubuntu: apt-get install $package)"
	for engine in docker podman; do
		have "$engine" && hint="$hint, or run what needs it in a container of the image $image" && break
	done
	die "$title is missing: $hint"
done
