package access

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"regexp"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v3"
)

// Token is an entry of the tokens file. It has a hash of the secret, never the secret.
//
// SHA-256 without salt is enough. Slow, salted hashes protect passwords, which people choose and
// attackers can guess. A secret has 256 random bits, which cannot be guessed, and a slow hash would
// let callers overload the node.
type Token struct {
	// Name identifies the caller in the log and for its limits. Several tokens may have the same
	// name: during a rotation the old and the new one do.
	Name  string
	Roles Roles
	Sum   [sha256.Size]byte
	// Expires is the time after which the token is invalid; zero means never.
	Expires time.Time
	// Origins make the token a write key, which is embedded in web pages and apps. Only pages of
	// these origins may use it, such as https://www.shop.example or https://*.shop.example. "*"
	// allows every page and program.
	Origins []string
	// Rate limits the calls per second of all users of a write key; 0 means no limit.
	Rate int
}

func (t *Token) public() bool { return len(t.Origins) > 0 }

// anyOrigin allows a write key in every page and program.
const anyOrigin = "*"

// allows reports whether pages of an origin may use the write key. The origin is "" for other
// programs.
func (t *Token) allows(origin string) bool {
	for _, o := range t.Origins {
		before, after, wild := strings.Cut(o, "*")
		if o == anyOrigin || o == origin || wild && len(origin) > len(before)+len(after) && strings.HasPrefix(origin, before) && strings.HasSuffix(origin, after) {
			return true
		}
	}
	return false
}

// The form of a secret. Secret scanners recognize the prefix.
const (
	tokenPrefix = "footfall_"
	tokenBytes  = 32
)

// Bounds of a tokens file. Every call is compared with all tokens.
const (
	maxTokens     = 1000
	maxTokensFile = 1 << 20
)

// Bounds of a write key.
const (
	maxOrigins = 100
	maxRate    = 1 << 30
)

// MakeWriteKey turns the token into a write key for some origins. A rate of 0 means no limit.
func (t *Token) MakeWriteKey(origins []string, rate int) error {
	if err := checkOrigins(origins); err != nil {
		return err
	}
	if rate < 0 || rate > maxRate {
		return fmt.Errorf("rate: must be 0 to %d calls per second", maxRate)
	}
	t.Origins, t.Rate = origins, rate
	return t.check()
}

// check validates the combination of the fields.
func (t *Token) check() error {
	switch {
	case t.public() && t.Roles != RolesOf(Ingest):
		return errors.New("origins: everybody can read the key in a web page, so ingest must be its only role")
	case t.Rate != 0 && !t.public():
		return errors.New("rate: only tokens with origins have one; limits.requests_per_second applies to the others")
	}
	return nil
}

// originPattern matches an origin as browsers send it, where "*." may stand for all subdomains.
var originPattern = regexp.MustCompile(`^[a-z][a-z0-9+.-]*://(\[[0-9a-f:]+\]|(\*\.)?[a-z0-9._-]+)(:[0-9]+)?$`)

func checkOrigins(origins []string) error {
	if len(origins) == 0 || len(origins) > maxOrigins {
		return fmt.Errorf("origins: must name 1 to %d", maxOrigins)
	}
	for _, o := range origins {
		if o != anyOrigin && !originPattern.MatchString(o) {
			return fmt.Errorf("origins: %s is not an origin: write it as browsers do, such as https://www.shop.example or https://*.shop.example", quoteShort(o))
		}
	}
	return nil
}

// NewToken creates a token. Show the secret once and store it nowhere.
func NewToken(name string, roles Roles, expires time.Time) (secret string, t Token, err error) {
	if err := checkName(name); err != nil {
		return "", Token{}, fmt.Errorf("name: %w", err)
	}
	var b [tokenBytes]byte
	_, _ = rand.Read(b[:]) // it never fails
	secret = tokenPrefix + base64.RawURLEncoding.EncodeToString(b[:])
	return secret, Token{Name: name, Roles: roles, Sum: sha256.Sum256([]byte(secret)), Expires: expires}, nil
}

// Line returns the token's line in a tokens file.
func (t Token) Line() string {
	expires := ""
	if !t.Expires.IsZero() {
		expires = ", expires: " + t.Expires.UTC().Format(time.RFC3339)
	}
	public := ""
	if t.public() {
		public = fmt.Sprintf(", origins: [%s]", `"`+strings.Join(t.Origins, `", "`)+`"`)
	}
	if t.Rate > 0 {
		public += fmt.Sprint(", rate: ", t.Rate)
	}
	return fmt.Sprintf("- {name: %q, roles: [%s], sha256: %q%s%s}", t.Name, strings.Join(t.Roles.names(), ", "), hex.EncodeToString(t.Sum[:]), expires, public)
}

// DecodeTokens parses a tokens file: a YAML list of items with name, roles, sha256 and, optionally,
// expires, origins and rate. The error lists every problem with its line, but never quotes a value
// that may be a misplaced secret.
func DecodeTokens(b []byte) ([]Token, error) {
	if len(b) > maxTokensFile {
		return nil, fmt.Errorf("it has %d bytes, at most %d", len(b), maxTokensFile)
	}
	dec := yaml.NewDecoder(bytes.NewReader(b))
	var doc yaml.Node
	if err := dec.Decode(&doc); err != nil {
		if errors.Is(err, io.EOF) {
			return nil, nil // an empty file has no tokens
		}
		return nil, errors.New("it is not YAML") // the parser's error may quote a secret
	}
	if err := dec.Decode(new(yaml.Node)); !errors.Is(err, io.EOF) {
		return nil, errors.New("it must hold one YAML document")
	}
	list := doc.Content[0]
	if list.Kind == yaml.ScalarNode && list.Tag == "!!null" {
		return nil, nil
	}
	if list.Kind != yaml.SequenceNode {
		return nil, errors.New("it must hold a list, each item with name, roles and sha256")
	}
	if len(list.Content) > maxTokens {
		return nil, fmt.Errorf("it holds %d tokens, at most %d", len(list.Content), maxTokens)
	}
	var (
		tokens   []Token
		problems []error
		seen     = map[[sha256.Size]byte]int{}
	)
	for _, item := range list.Content {
		t, errs := decodeToken(item)
		if first, twice := seen[t.Sum]; twice && len(errs) == 0 {
			errs = append(errs, fmt.Errorf("line %d: sha256: repeats the token of line %d", item.Line, first))
		}
		if len(errs) > 0 {
			problems = append(problems, errs...)
			continue
		}
		seen[t.Sum] = item.Line
		tokens = append(tokens, t)
	}
	return tokens, errors.Join(problems...)
}

func decodeToken(item *yaml.Node) (t Token, problems []error) {
	report := func(line int, format string, args ...any) {
		problems = append(problems, fmt.Errorf("line %d: %w", line, fmt.Errorf(format, args...)))
	}
	if item.Kind != yaml.MappingNode {
		report(item.Line, "must have name, roles and sha256")
		return t, problems
	}
	fields := map[string]bool{}
	for i := 0; i+1 < len(item.Content); i += 2 {
		name, value := item.Content[i].Value, item.Content[i+1]
		if fields[name] {
			report(value.Line, "%s is given twice", quoteShort(name))
			continue
		}
		fields[name] = true
		if err := decodeField(&t, name, value); err != nil {
			report(value.Line, "%w", err)
		}
	}
	for _, name := range []string{"name", "roles", "sha256"} {
		if !fields[name] {
			report(item.Line, "%s is missing", name)
		}
	}
	if len(problems) == 0 {
		if err := t.check(); err != nil {
			report(item.Line, "%w", err)
		}
	}
	return t, problems
}

func decodeField(t *Token, name string, value *yaml.Node) error {
	if name == "roles" {
		var names []string
		if value.Kind != yaml.SequenceNode || value.Decode(&names) != nil {
			return errors.New("roles: must be a list of ingest, read and operate")
		}
		roles, err := ParseRoles(names)
		if err != nil {
			return fmt.Errorf("roles: %w", err)
		}
		t.Roles = roles
		return nil
	}
	if name == "origins" {
		if value.Kind != yaml.SequenceNode || value.Decode(&t.Origins) != nil {
			return errors.New(`origins: must be a list, such as ["https://www.shop.example"]`)
		}
		return checkOrigins(t.Origins)
	}
	if value.Kind != yaml.ScalarNode {
		return fmt.Errorf("%s: must be one value", quoteShort(name))
	}
	switch name {
	case "name":
		if err := checkName(value.Value); err != nil {
			return fmt.Errorf("name: %w", err)
		}
		t.Name = value.Value
	case "sha256":
		sum, err := hex.DecodeString(value.Value)
		if err != nil || len(sum) != sha256.Size {
			return errors.New("sha256: must be the token's SHA-256 in 64 hexadecimal digits")
		}
		copy(t.Sum[:], sum)
	case "expires":
		end, err := time.Parse(time.RFC3339, value.Value)
		if end = end.UTC().Truncate(time.Second); err != nil || end.Year() < 1970 || end.Year() > 9999 {
			return errors.New(`expires: must be a time such as "2027-01-31T00:00:00Z"`)
		}
		t.Expires = end
	case "rate":
		rate, err := strconv.Atoi(value.Value)
		if err != nil || rate < 1 || rate > maxRate {
			return errors.New("rate: must be the calls per second, such as 100")
		}
		t.Rate = rate
	default:
		return fmt.Errorf("%s: no such field: the fields are name, roles, sha256, expires, origins and rate", quoteShort(name))
	}
	return nil
}

// checkName checks the name of a token or node.
func checkName(s string) error {
	if s == "" || len(s) > 63 {
		return errors.New("must have 1 to 63 characters")
	}
	for _, r := range s {
		if !strings.ContainsRune("abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789-_.", r) {
			return errors.New("may contain only letters, digits, '-', '_' and '.'")
		}
	}
	return nil
}

func quoteShort(s string) string {
	if len(s) > 16 {
		return fmt.Sprintf("%q…", s[:16])
	}
	return fmt.Sprintf("%q", s)
}

// findToken returns the token for a secret. It compares the secret with all tokens in constant
// time, so that its duration reveals nothing.
func findToken(tokens []Token, presented string) (*Token, bool) {
	sum := sha256.Sum256([]byte(presented))
	found := -1
	for i := range tokens {
		same := subtle.ConstantTimeCompare(tokens[i].Sum[:], sum[:])
		found = subtle.ConstantTimeSelect(same, i, found)
	}
	if found < 0 {
		return nil, false
	}
	return &tokens[found], true
}
