package delivery

import (
	"cmp"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"unicode"

	"go.yaml.in/yaml/v3"

	"footfall/actors/audiences"
	"footfall/messages"
	"footfall/messages/footfallv1"
	"footfall/messages/redact"
)

// Destination is the configuration of a receiver of transitions.
type Destination struct {
	Name string `yaml:"name"`
	// Tool is the name of a mail tool whose API the calls follow; empty for a webhook or RabbitMQ.
	// List and Tag are the IDs of the list and of the tag in the tool.
	Tool string `yaml:"tool,omitempty"`
	List string `yaml:"list,omitempty"`
	Tag  string `yaml:"tag,omitempty"`
	// URL is the address of a webhook or of a tool's API, or "rabbitmq".
	URL string `yaml:"url"`
	// Secret signs the calls of a webhook. SecretFile has one secret per line; every secret signs
	// each call, so that a receiver can rotate its secret. For a tool, it is the API key.
	Secret     string `yaml:"secret,omitempty"`
	SecretFile string `yaml:"secret_file,omitempty"`
	// Insecure allows an unencrypted URL that is not on this machine.
	Insecure bool `yaml:"insecure,omitempty"`
	// Purpose, if set, restricts entries to customers who consent to it.
	Purpose string `yaml:"purpose,omitempty"`
	// Audiences, Changes and Causes filter transitions. An empty filter passes all, except that
	// Causes defaults to [DefaultCauses].
	Audiences []string `yaml:"audiences,omitempty,flow"`
	Changes   []string `yaml:"changes,omitempty,flow"`
	Causes    []string `yaml:"causes,omitempty,flow"`
	// Fields names the customer's fields to send: email, cart, recommendations, new_products,
	// consents, or attributes.
	Fields []string `yaml:"fields,omitempty,flow"`
	// Batch is the maximum number of transitions in a call.
	Batch int `yaml:"batch,omitempty"`
	// Rate, such as 150/min, and Connections limit the calls of the whole cluster.
	Rate        string `yaml:"rate,omitempty"`
	Connections int    `yaml:"connections,omitempty"`
}

// RabbitMQ is the URL of a destination on the broker of the log.
const RabbitMQ = "rabbitmq"

// campaignCause is the cause of the transitions of campaigns. They pass all filters, so a
// destination with only this cause gets nothing else.
const campaignCause = "campaign"

var (
	changes = []string{"entered", "left"}
	causes  = []string{"event", "time", "rule", "merge", "correction", "import", "erase", "resync", campaignCause}
	// DefaultCauses exclude imports and changed rules: loading three years of orders, or saving a
	// new rule, must not send a mail to everybody.
	DefaultCauses = []string{"event", "time", "merge", "correction", "erase"}
)

// listCauses are the causes that keep a list complete.
var listCauses = []string{"event", "time", "rule", "merge", "correction", "import", "erase"}

// These bound the memory and the connections of a node.
const (
	maxDestinations = 32
	maxFields       = 32
	maxBatchSize    = 1000
	maxConnections  = 256
)

// minKey is the length below which a text is no API key.
const minKey = 8

// ParseDestinations parses a YAML list of destinations. Errors name the field, never a secret.
func ParseDestinations(text string) ([]Destination, error) {
	var all []Destination
	dec := yaml.NewDecoder(strings.NewReader(text))
	dec.KnownFields(true)
	if err := dec.Decode(&all); err != nil && !errors.Is(err, io.EOF) {
		if _, ok := errors.AsType[*yaml.TypeError](err); ok && strings.Contains(err.Error(), "not found in type") {
			return nil, errors.New("has an unknown field: a destination has name, url, secret, secret_file, insecure, purpose, audiences, changes, causes, fields, batch, rate, connections, tool, list and tag")
		}
		return nil, errors.New("must be a list of destinations, each with name, url and secret")
	}
	if len(all) > maxDestinations {
		return nil, fmt.Errorf("has %d destinations, more than %d", len(all), maxDestinations)
	}
	for i := range all {
		if err := all[i].validate(); err != nil {
			return nil, fmt.Errorf("[%d].%w", i, err)
		}
		if slices.ContainsFunc(all[:i], func(d Destination) bool { return d.Name == all[i].Name }) {
			return nil, fmt.Errorf("[%d].name: %s is the name of another destination", i, all[i].Name)
		}
	}
	return all, nil
}

// FormatDestinations formats destinations as YAML without secrets, so that [ParseDestinations]
// accepts it.
func FormatDestinations(all []Destination) string {
	if len(all) == 0 {
		return ""
	}
	shown := slices.Clone(all)
	for i := range shown {
		if shown[i].Secret != "" {
			shown[i].Secret = "whsec_" + strings.Repeat("x", 32)
		}
		shown[i].URL = shown[i].shownURL()
	}
	text, err := yaml.Marshal(shown)
	if err != nil {
		return ""
	}
	return string(text)
}

// Purposes returns the purposes that destinations name.
func Purposes(all []Destination) (purposes []string) {
	for i := range all {
		if all[i].Purpose != "" {
			purposes = append(purposes, all[i].Purpose)
		}
	}
	return purposes
}

// Names returns the names of destinations.
func Names(all []Destination) (names []string) {
	for i := range all {
		names = append(names, all[i].Name)
	}
	return names
}

// Listed reports whether any of the destinations may keep a list of an audience's members.
func Listed(all []Destination, audience string) bool {
	return slices.ContainsFunc(all, func(d Destination) bool { return d.keepsList() && d.selectsAudience(audience) })
}

var nameForm = regexp.MustCompile(`^[a-z][a-z0-9_-]{0,62}$`)

// validate checks the fields, and sets their defaults.
func (d *Destination) validate() error {
	if !nameForm.MatchString(d.Name) {
		return fmt.Errorf("name: %q must have 1 to 63 lower-case letters, digits, '_' or '-', and begin with a letter", d.Name)
	}
	for _, l := range []struct {
		field         string
		values, known []string
	}{{"changes", d.Changes, changes}, {"causes", d.Causes, causes}} {
		for _, v := range l.values {
			if !slices.Contains(l.known, v) {
				return fmt.Errorf("%s: must be one of %s, not %q", l.field, strings.Join(l.known, ", "), v)
			}
		}
	}
	if p := d.Purpose; len(p) > messages.MaxPurpose || p != strings.TrimSpace(p) || strings.ContainsFunc(p, unicode.IsControl) {
		return fmt.Errorf("purpose: must match the purpose of consent events, such as email: at most %d bytes, without control characters or surrounding spaces", messages.MaxPurpose)
	}
	if err := d.validateTool(); err != nil {
		return err
	}
	if err := d.validateCalls(); err != nil {
		return err
	}
	if len(d.Causes) == 0 {
		d.Causes = DefaultCauses
	}
	if d.URL == RabbitMQ {
		if d.Secret != "" || d.SecretFile != "" {
			return errors.New("secret: RabbitMQ authenticates by log.url; remove it")
		}
		return nil
	}
	if err := d.validateURL(); err != nil {
		return err
	}
	if (d.Secret == "") == (d.SecretFile == "") {
		if d.Tool != "" {
			return fmt.Errorf("secret: set either secret or secret_file to an API key of %s", d.Tool)
		}
		return errors.New("secret: set either secret or secret_file; 'echo whsec_$(openssl rand -base64 32)' creates a secret")
	}
	if err := redact.CheckPath(d.SecretFile); err != nil {
		return fmt.Errorf("secret_file: %w, which goes into secret", err)
	}
	if d.Secret != "" {
		return d.validateSecret(d.Secret)
	}
	return nil
}

// validateCalls checks the fields, the batch size and the limits.
func (d *Destination) validateCalls() error {
	d.Batch = cmp.Or(d.Batch, 1)
	switch {
	case d.Batch < 1 || d.Batch > maxBatchSize:
		return fmt.Errorf("batch: must be 1 to %d, not %d", maxBatchSize, d.Batch)
	case d.Connections < 0 || d.Connections > maxConnections:
		return fmt.Errorf("connections: must be 1 to %d, not %d", maxConnections, d.Connections)
	case d.URL == RabbitMQ && (d.Batch > 1 || d.Connections > 0):
		return errors.New("batch, connections: RabbitMQ gets one message for each transition on the node's connection; remove them")
	case len(d.Fields) > maxFields || slices.Contains(d.Fields, ""):
		return fmt.Errorf("fields: must be at most %d of email, cart, recommendations, new_products, consents and the names of attributes", maxFields)
	}
	_, _, err := parseRate(d.Rate)
	return err
}

func (d *Destination) validateURL() error {
	u, err := url.Parse(d.URL)
	switch {
	case err != nil || u.Host == "" || u.Scheme != "https" && u.Scheme != "http":
		return errors.New("url: must be https://HOST/PATH, or rabbitmq")
	case u.Scheme == "http" && !d.Insecure && !isLoopback(u.Hostname()):
		return errors.New("url: is not encrypted; use https, or set insecure to true if only trusted machines are in between")
	}
	return nil
}

func isLoopback(host string) bool {
	ip := net.ParseIP(host)
	return host == "localhost" || ip != nil && ip.IsLoopback()
}

// validateSecret checks a tool's API key, or a secret of Standard Webhooks: 24 to 64 random bytes.
func (d *Destination) validateSecret(secret string) error {
	if d.Tool != "" {
		if len(secret) < minKey || strings.ContainsFunc(secret, func(r rune) bool { return r <= ' ' || r > '~' }) {
			return fmt.Errorf("secret: must be an API key of %s: at least %d ASCII characters without spaces", d.Tool, minKey)
		}
		return nil
	}
	key, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(secret, "whsec_"))
	if err != nil || !strings.HasPrefix(secret, "whsec_") || len(key) < 24 || len(key) > 64 {
		return errors.New("secret: must be whsec_ and 24 to 64 bytes in Base64; 'echo whsec_$(openssl rand -base64 32)' creates one")
	}
	return nil
}

func (d *Destination) kind() string {
	if d.URL == RabbitMQ {
		return RabbitMQ
	}
	return cmp.Or(d.Tool, "webhook")
}

// shownURL returns the URL without the parts that may be secret.
func (d *Destination) shownURL() string { return redact.Origin(d.URL) }

// selects reports whether a transition passes the destination's filters. start is the sequence
// after which the destination began.
func (d *Destination) selects(t *footfallv1.Transition, start uint64) bool {
	if t.GetCampaign() != "" {
		return t.GetRouting().GetDestination() == d.Name
	}
	if t.GetChange() == audiences.Resynced {
		return d.keepsList()
	}
	if !d.selectsAudience(t.GetAudience()) || !d.selectsChange(t.GetChange()) {
		return false
	}
	if t.GetPreviousCustomerId() != "" && !d.selectsChange(audiences.Left) {
		return false // the destination keeps no list, and the member has not entered anew
	}
	r := t.GetRouting()
	if r.GetRepeat() && isEntry(t) {
		return d.selectsCause(t.GetCause()) && d.selectsCause(r.GetEntryCause())
	} else if r.GetRepeat() {
		return d.keepsList()
	}
	entrySelected := r.GetEntry() > start && d.selectsChange(audiences.Entered) && d.selectsCause(r.GetEntryCause())
	if r.GetPurpose() == "" { // an exit follows its entry, whatever its own cause
		return entrySelected || d.selectsCause(t.GetCause())
	}
	// A changed consent concerns the destination only if it has selected the member's entry.
	return r.GetPurpose() == d.Purpose && entrySelected && (t.GetCause() == audiences.ConsentCause || d.selectsCause(t.GetCause()))
}

func (d *Destination) selectsAudience(name string) bool {
	return len(d.Audiences) == 0 || slices.Contains(d.Audiences, name)
}

// selectsCause reports whether a cause passes the filter. No list stays right without resync.
func (d *Destination) selectsCause(cause string) bool {
	return slices.Contains(d.Causes, cause) || cause == audiences.Resync.String() && d.keepsList()
}

// keepsList reports whether the receiver gets entries and exits, and so may keep a list of members.
func (d *Destination) keepsList() bool {
	return d.selectsChange(audiences.Entered) && d.selectsChange(audiences.Left) && !d.getsOnlyCampaigns()
}

func (d *Destination) getsOnlyCampaigns() bool {
	return slices.Equal(d.Causes, []string{campaignCause})
}

func (d *Destination) selectsChange(change string) bool {
	return len(d.Changes) == 0 || slices.Contains(d.Changes, change)
}

// lacksConsent reports whether a transition was decided without the consent that the destination
// needs.
func (d *Destination) lacksConsent(t *footfallv1.Transition) bool {
	return slices.Contains(t.GetRouting().GetWithoutConsent(), d.Purpose)
}
