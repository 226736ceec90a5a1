package config

import (
	"errors"
	"fmt"
	"math"
	"net"
	"net/netip"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"footfall/internal/delivery"
	"footfall/internal/rabbitmq"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/redact"
	"footfall/store/objectstore"
	"footfall/store/postgresstore"
)

// value reads and writes a field of a Config as text. If Set returns an error, the field keeps its
// value.
type value interface {
	Set(string) error
	String() string
}

// field is the value of a field of type T.
type field[T any] struct {
	p      *T
	parse  func(string) (T, error)
	format func(T) string
}

func (f field[T]) Set(s string) error {
	v, err := f.parse(s)
	if err == nil {
		*f.p = v
	}
	return err
}

func (f field[T]) String() string { return f.format(*f.p) }

// text is a string that parse validates and normalizes.
func text(p *string, parse func(string) (string, error)) value {
	return field[string]{p, parse, func(s string) string { return s }}
}

func anyText(s string) (string, error) { return s, nil }

// parsePath parses the path of a file with secrets or certificates.
func parsePath(s string) (string, error) { return s, redact.CheckPath(s) }

// optional also accepts the empty string.
func optional(parse func(string) (string, error)) func(string) (string, error) {
	return func(s string) (string, error) {
		if s == "" {
			return "", nil
		}
		return parse(s)
	}
}

func oneOf(words ...string) func(string) (string, error) {
	return func(s string) (string, error) {
		if !slices.Contains(words, s) {
			return "", fmt.Errorf("must be one of %s, not %q", strings.Join(words, ", "), s)
		}
		return s, nil
	}
}

// list is a comma-separated list without repetitions.
func list[L ~[]string](p *L, parse func(string) (string, error)) value {
	return field[L]{p, func(s string) (L, error) { return parseList(s, parse) }, func(l L) string { return strings.Join(l, ",") }}
}

func parseList(s string, parse func(string) (string, error)) (items []string, err error) {
	for item := range strings.SplitSeq(s, ",") {
		if item, err = parse(strings.TrimSpace(item)); err != nil {
			return nil, err
		}
		if slices.Contains(items, item) {
			return nil, fmt.Errorf("names %s twice", item)
		}
		items = append(items, item)
	}
	return items, nil
}

// optionalList is a list that may be empty.
func optionalList(p *[]string, parse func(string) (string, error)) value {
	v := list(p, parse).(field[[]string])
	parseFull := v.parse
	v.parse = func(s string) ([]string, error) {
		if s == "" {
			return nil, nil
		}
		return parseFull(s)
	}
	return v
}

// networks is a list of networks, such as 10.0.0.0/8, and of addresses. It may be empty.
func networks(p *[]netip.Prefix) value {
	return field[[]netip.Prefix]{p, func(s string) (ns []netip.Prefix, err error) {
		if s == "" {
			return nil, nil
		}
		for item := range strings.SplitSeq(s, ",") {
			n, err := parseNetwork(strings.TrimSpace(item))
			if err != nil {
				return nil, err
			}
			ns = append(ns, n)
		}
		return ns, nil
	}, func(ns []netip.Prefix) string {
		items := make([]string, len(ns))
		for i, n := range ns {
			items[i] = strings.TrimSuffix(n.String(), "/"+strconv.Itoa(n.Addr().BitLen()))
		}
		return strings.Join(items, ",")
	}}
}

func parseNetwork(s string) (netip.Prefix, error) {
	if ip, err := netip.ParseAddr(s); err == nil && ip.Zone() == "" {
		ip = ip.Unmap()
		return netip.PrefixFrom(ip, ip.BitLen()), nil
	}
	n, err := netip.ParsePrefix(s)
	switch {
	case err != nil || n.Addr().Is4In6():
		return n, fmt.Errorf("must be addresses or networks like 10.0.0.7 or 10.0.0.0/8, not %q", s)
	case n != n.Masked():
		return n, fmt.Errorf("%s is an address in the network %s: write one of them", s, n.Masked())
	case n.Bits() == 0:
		return n, fmt.Errorf("%s is everybody: any client could claim any address", s)
	}
	return n, nil
}

func parseName(s string) (string, error) { return parseNameUpTo(s, 63) }

// parseClusterName accepts NAME.NAMESPACE of a release in Kubernetes, which is longer than the name
// of a node.
func parseClusterName(s string) (string, error) { return parseNameUpTo(s, 128) }

func parseNameUpTo(s string, maxLength int) (string, error) {
	if s == "" || len(s) > maxLength {
		return "", fmt.Errorf("must have 1 to %d characters", maxLength)
	}
	for _, r := range s {
		if !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.", r) {
			return "", fmt.Errorf("may contain only letters, digits, '-', '_' and '.', not %q", r)
		}
	}
	return s, nil
}

func parseRole(s string) (string, error) {
	if s != RoleShards && s != RoleInference {
		return "", fmt.Errorf("must be shards, inference or both, not %q", s)
	}
	return s, nil
}

// parseListen parses the address of a listener, whose host may be empty and whose port may be 0.
func parseListen(s string) (string, error) {
	_, port, err := net.SplitHostPort(s)
	if err != nil || strings.ContainsAny(s, "@/") {
		return "", fmt.Errorf("must be HOST:PORT, not %q", s)
	}
	n, err := strconv.ParseUint(port, 10, 16)
	if err != nil {
		return "", fmt.Errorf("must end with a port from 0 to 65535, not %q", port)
	}
	return strings.TrimSuffix(s, port) + strconv.FormatUint(n, 10), nil
}

// parseAddress parses an address that others can connect to.
func parseAddress(s string) (string, error) {
	host, port, err := net.SplitHostPort(s)
	if strings.ContainsAny(s, "@/?") { // it may contain a secret
		return "", errors.New("must be HOST:PORT, without a scheme, credentials or a path")
	}
	if err != nil || host == "" {
		return "", fmt.Errorf("must be HOST:PORT, not %q", s)
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("must end with a port from 1 to 65535, not %q", port)
	}
	if ip := net.ParseIP(host); ip != nil && ip.IsUnspecified() {
		return "", fmt.Errorf("must name one host: %s means all addresses of a machine", host)
	}
	return s, nil
}

func parseCurrency(s string) (string, error) {
	if len(s) != 3 || strings.Trim(s, "ABCDEFGHIJKLMNOPQRSTUVWXYZ") != "" {
		return "", fmt.Errorf("must be three capital letters (ISO 4217), not %q", s)
	}
	return s, nil
}

func boolean(p *bool) value {
	return field[bool]{p, func(s string) (bool, error) {
		if s != "true" && s != "false" {
			return false, fmt.Errorf("must be true or false, not %q", s)
		}
		return s == "true", nil
	}, strconv.FormatBool}
}

func number(p *int, lowest, highest int) value {
	return field[int]{p, func(s string) (int, error) {
		n, err := strconv.Atoi(s)
		if err != nil || n < lowest || n > highest {
			return 0, fmt.Errorf("must be a whole number from %d to %d, not %q", lowest, highest, s)
		}
		return n, nil
	}, strconv.Itoa}
}

func shardCount(p *int) value {
	return field[int]{p, func(s string) (int, error) {
		n, err := strconv.Atoi(s)
		if err != nil || n < 1 || n > messages.MaxShards {
			return 0, fmt.Errorf("must be a whole number from 1 to %d, not %q", messages.MaxShards, s)
		}
		return n, nil
	}, strconv.Itoa}
}

// percent is a whole number of per cent above 0.
func percent(p *int) value {
	return field[int]{p, func(s string) (int, error) {
		digits, found := strings.CutSuffix(s, "%")
		n, err := strconv.Atoi(digits)
		if !found || err != nil || n < 1 || n > 100 {
			return 0, fmt.Errorf("must be from 1%% to 100%%, not %q", s)
		}
		return n, nil
	}, func(n int) string { return strconv.Itoa(n) + "%" }}
}

// share is a fraction from 0 to 1, written as a number or in per cent. Without all it must be below
// 1.
func share(p *float64, all bool) value {
	return field[float64]{p, func(s string) (float64, error) {
		digits, percent := strings.CutSuffix(s, "%")
		f, err := strconv.ParseFloat(digits, 64)
		if percent {
			f /= 100
		}
		switch {
		case err == nil && f >= 0 && (f < 1 || all && f == 1):
			return f, nil
		case all:
			return 0, fmt.Errorf("must be from 0%% to 100%%, not %q", s)
		default:
			return 0, fmt.Errorf("must be from 0%% to 99%%, not %q", s)
		}
	}, func(f float64) string { return strconv.FormatFloat(f*100, 'g', -1, 64) + "%" }}
}

const day = 24 * time.Hour

// duration is above 0; durationOrZero may be 0.
func duration(p *time.Duration) value {
	return field[time.Duration]{p, func(s string) (time.Duration, error) { return aboveZero(parseDuration(s)) }, formatDuration}
}

func durationOrZero(p *time.Duration) value {
	return field[time.Duration]{p, parseDuration, formatDuration}
}

func aboveZero[T ~int64](v T, err error) (T, error) {
	if err == nil && v == 0 {
		err = errors.New("must be above 0")
	}
	return v, err
}

// parseDuration also accepts whole days: 35d.
func parseDuration(s string) (time.Duration, error) {
	d, err := time.ParseDuration(s)
	if days, ok := strings.CutSuffix(s, "d"); ok {
		var n uint64
		if n, err = strconv.ParseUint(days, 10, 31); err == nil && n > uint64(math.MaxInt64/day) {
			err = strconv.ErrRange
		}
		d = time.Duration(n) * day
	}
	switch {
	case err != nil:
		return 0, fmt.Errorf("must be a duration like 90s, 12h or 35d, not %q", s)
	case d < 0:
		return 0, fmt.Errorf("must not be below 0, and is %s", s)
	}
	return d, nil
}

func formatDuration(d time.Duration) string {
	if d > 0 && d%day == 0 {
		return strconv.FormatInt(int64(d/day), 10) + "d"
	}
	s := d.String() // 1h0m0s
	if strings.HasSuffix(s, "m0s") {
		s = strings.TrimSuffix(s, "0s")
	}
	if strings.HasSuffix(s, "h0m") {
		s = strings.TrimSuffix(s, "0m")
	}
	return s
}

// size is a number of bytes above 0; sizeOrZero may be 0.
func size(p *int64) value {
	return field[int64]{p, func(s string) (int64, error) { return aboveZero(parseSize(s)) }, formatSize}
}

func sizeOrZero(p *int64) value { return field[int64]{p, parseSize, formatSize} }

var units = []struct {
	name  string
	bytes int64
}{{"TiB", 1 << 40}, {"GiB", 1 << 30}, {"MiB", 1 << 20}, {"KiB", 1 << 10}, {"B", 1}, {"", 1}}

func parseSize(s string) (int64, error) {
	for _, u := range units {
		digits, ok := strings.CutSuffix(s, u.name)
		if !ok {
			continue
		}
		n, err := strconv.ParseInt(strings.TrimSpace(digits), 10, 64)
		if err != nil || n < 0 || n > math.MaxInt64/u.bytes {
			break
		}
		return n * u.bytes, nil
	}
	return 0, fmt.Errorf("must be a size like 512MiB or 2GiB, not %q", s)
}

func formatSize(n int64) string {
	for _, u := range units {
		if n > 0 && n%u.bytes == 0 && u.bytes > 1 {
			return strconv.FormatInt(n/u.bytes, 10) + u.name
		}
	}
	return strconv.FormatInt(n, 10)
}

var deviceForm = regexp.MustCompile(`^(CPU|GPU):(0|[1-9][0-9]{0,2})$`)

// devices is a list like GPU:0,GPU:1, or auto, which leaves the list empty.
func devices(p *[]string) value {
	return field[[]string]{p, func(s string) ([]string, error) {
		if s == "auto" {
			return nil, nil
		}
		return parseList(s, func(name string) (string, error) {
			if !deviceForm.MatchString(name) {
				return "", fmt.Errorf("must be auto, or devices like CPU:0 or GPU:1, not %q", name)
			}
			return name, nil
		})
	}, func(names []string) string {
		if len(names) == 0 {
			return "auto"
		}
		return strings.Join(names, ",")
	}}
}

// parseNumbers parses a list like 0,2.
func parseNumbers(s string) (string, error) {
	numbers, err := parseList(s, func(item string) (string, error) {
		n, err := strconv.ParseUint(item, 10, 8)
		if err != nil {
			return "", fmt.Errorf("must be numbers like 0,2, not %q", s)
		}
		return strconv.FormatUint(n, 10), nil
	})
	return strings.Join(numbers, ","), err
}

func clock(p *footfallv1.ClockMode) value {
	return field[footfallv1.ClockMode]{p, func(s string) (footfallv1.ClockMode, error) {
		switch s {
		case "wall":
			return footfallv1.ClockMode_CLOCK_MODE_WALL, nil
		case "driven":
			return footfallv1.ClockMode_CLOCK_MODE_DRIVEN, nil
		default:
			return 0, fmt.Errorf("must be wall or driven, not %q", s)
		}
	}, func(m footfallv1.ClockMode) string {
		if m == footfallv1.ClockMode_CLOCK_MODE_DRIVEN {
			return "driven"
		}
		return "wall"
	}}
}

func timezone(p **time.Location) value {
	return field[*time.Location]{p, func(s string) (*time.Location, error) {
		if s == "" || s == "Local" {
			return nil, errors.New("must be a name of the time zone database, like America/New_York: the zone of a machine may change")
		}
		l, err := time.LoadLocation(s)
		if err != nil {
			return nil, fmt.Errorf("must be a name of the time zone database, like America/New_York, not %q", s)
		}
		return l, nil
	}, (*time.Location).String}
}

// parseDir parses SCHEME:DIR.
func parseDir(s, scheme string) (string, error) {
	dir := strings.TrimPrefix(s, scheme+":")
	// file:///a and file:/a are the same.
	if rest, ok := strings.CutPrefix(dir, "//"); ok && strings.HasPrefix(rest, "/") {
		dir = rest
	}
	if dir == "" {
		return "", fmt.Errorf("must name a directory after %q", scheme+":")
	}
	return dir, nil
}

// The errors of the types below never repeat the value, which may contain a password.

// logValue is the location of the log: a directory for Pebble, or the URLs of brokers.
type logValue struct{ dir, broker *string }

func (v *logValue) Set(s string) error {
	dir := ""
	switch scheme, _, _ := strings.Cut(s, ":"); scheme {
	case "pebble":
		var err error
		if dir, err = parseDir(s, scheme); err != nil {
			return err
		}
		s = ""
	case "amqp", "amqps":
		if _, err := rabbitmq.SplitURL(s); err != nil {
			return err
		}
	default:
		return errors.New("must be pebble:DIR, amqp://USER:PASSWORD@HOST:PORT/VHOST or amqps://…")
	}
	*v.dir, *v.broker = dir, s
	return nil
}

func (v *logValue) String() string {
	if *v.broker == "" {
		return "pebble:" + *v.dir
	}
	urls, _ := rabbitmq.SplitURL(*v.broker) // Set has checked it
	for i, u := range urls {
		urls[i] = redact.URL(u)
	}
	return strings.Join(urls, ",")
}

// storeValue is the location of the store: a directory for Pebble, or the URLs of databases.
type storeValue struct {
	dir       *string
	databases *[]string
}

func (v *storeValue) Set(s string) error {
	if scheme, _, _ := strings.Cut(s, ":"); scheme == "pebble" {
		dir, err := parseDir(s, scheme)
		if err != nil {
			return err
		}
		*v.dir, *v.databases = dir, nil
		return nil
	}
	var databases []string
	for _, text := range postgresstore.SplitURLs(s) {
		if err := postgresstore.CheckURL(text); err != nil {
			return err
		}
		if slices.Contains(databases, text) {
			return errors.New("names a database twice")
		}
		databases = append(databases, text)
	}
	*v.dir, *v.databases = "", databases
	return nil
}

func (v *storeValue) String() string {
	if len(*v.databases) == 0 {
		return "pebble:" + *v.dir
	}
	var shown []string
	for _, text := range *v.databases {
		shown = append(shown, redact.URL(text))
	}
	return strings.Join(shown, ",")
}

// modelsValue is the location of the models: a directory, or the URL of an object store.
type modelsValue struct{ dir, url *string }

func (v *modelsValue) Set(s string) error {
	dir, err := parseLocation(s)
	if err != nil {
		return err
	}
	if dir != "" {
		s = ""
	}
	*v.dir, *v.url = dir, s
	return nil
}

// parseLocation checks the location of files: it returns a directory, or "" for the URL of an
// object store.
func parseLocation(s string) (dir string, err error) {
	switch scheme, _, _ := strings.Cut(s, ":"); scheme {
	case "file":
		return parseDir(s, scheme)
	case "s3", "gs", "azblob":
		if err := redact.CheckURL(s); err != nil {
			return "", err
		}
		_, err := objectstore.Parse(s)
		return "", err
	default:
		return "", errors.New("must be file:DIR, or an object store like s3://BUCKET?region=REGION, gs://BUCKET or azblob://CONTAINER")
	}
}

func warehouse(p *string) value {
	return text(p, optional(parseWarehouse))
}

func parseWarehouse(s string) (string, error) {
	if s == WarehouseAuto {
		return s, nil
	}
	_, err := parseLocation(s)
	return s, err
}

func (v *modelsValue) String() string {
	if *v.url == "" {
		return "file:" + *v.dir
	}
	return redact.URL(*v.url)
}

// destinationsValue is a list of destinations, as YAML or JSON.
type destinationsValue struct{ all *[]delivery.Destination }

func (v *destinationsValue) Set(s string) error {
	all, err := delivery.ParseDestinations(s)
	if err == nil {
		*v.all = all
	}
	return err
}

func (v *destinationsValue) String() string { return delivery.FormatDestinations(*v.all) }
