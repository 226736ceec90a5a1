# Functions that the scripts beside it share: they source this file. Messages go to standard error, so that callers can
# use standard output.
# shellcheck shell=bash

root=$(cd "$(dirname "${BASH_SOURCE[0]}")/../.." && pwd -P)
export root

say() { printf '%s\n' "footfall: $*" >&2; }

# die prints one line, which must say what is missing and what to do about it, and exits.
die() {
	say "$*"
	exit 1
}

have() { command -v "$1" >/dev/null 2>&1; }

# apt_get runs apt-get without questions. While another process holds one of apt's locks, it names that process and
# waits, up to 15 minutes. (DPkg::Lock::Timeout alone would wait silently, and not at all for the lock of the package
# lists.)
apt_get() {
	local out waiting='' deadline=$((SECONDS + 900))
	while ! out=$(LC_ALL=C DEBIAN_FRONTEND=noninteractive apt-get -qq -o DPkg::Lock::Timeout=5 "$@" 2>&1); do
		if ! grep -q 'Could not get lock' <<<"$out" || [ "$SECONDS" -ge "$deadline" ]; then
			printf '%s\n' "$out" >&2
			return 1
		fi
		[ -n "$waiting" ] || say "waiting until another process has finished with apt ($(grep -m 1 -o 'Could not get lock.*' <<<"$out"))"
		waiting=1
		sleep 2
	done
}

# apt_install installs Debian packages. It returns 1 if that is impossible here: without apt, or without root.
apt_install() {
	[ "$(id -u)" -eq 0 ] && have apt-get || return 1
	say "installing $* with apt"
	apt_get update || true # the packages may be in older lists
	apt_get install -y --no-install-recommends "$@"
}

# install_once DIR LIST FILE calls the function install, which installs what LIST names into the folder DIR, with FILE in it. If that is done, it
# does nothing: the file ready in DIR records the digest of LIST and the path of the checkout. Only one process installs at a time.
install_once() {
	local key
	key=$(printf '%s %s' "$(sha256sum <"$2")" "$root" | sha256sum | cut -d' ' -f1)
	! installed "$1" "$key" "$3" || return 0
	mkdir -p "${1%/*}"
	exec 9>"$1.lock"
	flock 9
	! installed "$1" "$key" "$3" || return 0
	rm -rf "$1"
	install
	printf '%s\n' "$key" >"$1/ready"
}

installed() { [ "$(cat "$1/ready" 2>/dev/null)" = "$2" ] && [ -e "$1/$3" ]; }

# signing_key prints the path of the private key that KEY names. KEY may also be the key itself, as in a secret of
# continuous integration: then the function writes it to the folder $1.
signing_key() {
	case $KEY in
	-----BEGIN*) (umask 077 && printf '%s\n' "$KEY" >"$1/release.key") && printf '%s\n' "$1/release.key" ;;
	*) realpath -- "$KEY" ;;
	esac
}
