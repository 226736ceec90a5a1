package config

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"go.yaml.in/yaml/v3"

	"footfall/messages/redact"
)

const (
	// DefaultFile is read if it exists and no other file is named.
	DefaultFile = "footfall.yaml"
	envPrefix   = "FOOTFALL_"
	envFile     = envPrefix + "CONFIG"
)

// Sources are the inputs of [Load].
type Sources struct {
	// File is the YAML file; if it is empty, FOOTFALL_CONFIG names it, else DefaultFile is read if
	// it exists.
	File string
	// Environ is the environment in the form of os.Environ.
	Environ []string
	// Flags are parsed flags; only flags that were set count. May be nil.
	Flags *pflag.FlagSet
}

// AddFlags adds a flag for each key. Flags may have dots and underscores instead of hyphens.
func AddFlags(flags *pflag.FlagSet) {
	flags.SetNormalizeFunc(func(_ *pflag.FlagSet, name string) pflag.NormalizedName {
		return pflag.NormalizedName(flagName(name))
	})
	flags.SortFlags = false
	d := Default()
	for _, k := range keys {
		flags.Var(&flagValue{text: k.value(d).String()}, k.Flag(), k.Usage)
		if _, ok := k.value(d).(field[bool]); ok {
			flags.Lookup(k.Flag()).NoOptDefVal = "true"
		}
	}
}

func flagName(key string) string { return strings.NewReplacer(".", "-", "_", "-").Replace(key) }

// flagValue keeps the text of a flag, so that Load reports its errors together with all others.
type flagValue struct{ text string }

func (v *flagValue) Set(s string) error { v.text = s; return nil }
func (v *flagValue) String() string     { return v.text }
func (*flagValue) Type() string         { return "value" }

// Set sets one key from its text, without checking its combination with others. The error omits
// passwords.
func (c *Config) Set(key, text string) error {
	i := slices.IndexFunc(keys, func(k Key) bool { return k.Name == key })
	if i < 0 {
		return fmt.Errorf("%s is no key", key)
	}
	if err := keys[i].value(c).Set(text); err != nil {
		return errors.New(redact.Text(err.Error(), text))
	}
	return nil
}

// Load reads a configuration. The error is [FieldErrors], or the error of reading the file.
func Load(from Sources) (*Config, error) {
	c := Default()
	l := loader{config: c}
	env := environ(from.Environ)

	file, named := from.File, from.File != ""
	if !named {
		if file, named = env[envFile]; !named || file == "" {
			file, named = DefaultFile, false
		}
	}
	switch body, err := os.ReadFile(file); {
	case err == nil:
		l.file(file, body)
	case named || !errors.Is(err, fs.ErrNotExist):
		return nil, fmt.Errorf("configuration: %w", err)
	}
	for _, k := range keys {
		if text, ok := env[k.Env()]; ok {
			l.set(k, text, k.Env())
		}
	}
	c.Unknown = unknown(env)
	if from.Flags != nil {
		for _, k := range keys {
			if f := from.Flags.Lookup(k.Flag()); f != nil && f.Changed {
				l.set(k, f.Value.String(), "--"+k.Flag())
			}
		}
	}

	// An invalid key keeps its default, so errors of its combination with other keys would mislead.
	invalid := map[string]bool{}
	for _, f := range l.errs {
		invalid[f.Key] = true
	}
	if err := c.Validate(); err != nil {
		var more FieldErrors
		errors.As(err, &more)
		for _, f := range more {
			if !invalid[f.Key] {
				l.errs = append(l.errs, f)
			}
		}
	}
	if len(l.errs) > 0 {
		return nil, l.errs
	}
	return c, nil
}

func environ(list []string) map[string]string {
	env := map[string]string{}
	for _, kv := range list {
		if name, text, ok := strings.Cut(kv, "="); ok && strings.HasPrefix(name, envPrefix) {
			env[name] = text
		}
	}
	return env
}

// unknown returns the variables that begin with a section of the configuration but name no key.
// They are probably misspelled, and not another program's.
func unknown(env map[string]string) []string {
	sections, known := map[string]bool{"WAREHOUSE": true}, map[string]bool{}
	for _, k := range keys {
		known[k.Env()] = true
		if section, _, ok := strings.Cut(k.Name, "."); ok {
			sections[strings.ToUpper(section)] = true
		}
	}
	var names []string
	for name := range env {
		section, _, ok := strings.Cut(strings.TrimPrefix(name, envPrefix), "_")
		if ok && sections[section] && !known[name] {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

type loader struct {
	config *Config
	errs   FieldErrors
}

func (l *loader) addError(key, source, format string, args ...any) {
	l.errs = append(l.errs, FieldError{Key: redact.Text(key), Source: source, Reason: fmt.Sprintf(format, args...)})
}

func (l *loader) set(k Key, text, source string) {
	if err := k.value(l.config).Set(text); err != nil {
		l.addError(k.Name, source, "%s", redact.Text(err.Error(), text))
		return
	}
	l.config.sources[k.Name] = source
}

func (l *loader) file(name string, body []byte) {
	dec := yaml.NewDecoder(bytes.NewReader(body))
	var doc yaml.Node
	if err := dec.Decode(&doc); err != nil {
		if !errors.Is(err, io.EOF) {
			l.addError(name, "", "is not YAML: %s", strings.TrimPrefix(err.Error(), "yaml: "))
		}
		return
	}
	var second yaml.Node
	if err := dec.Decode(&second); !errors.Is(err, io.EOF) {
		l.addError(name, "", "must hold one YAML document")
		return
	}
	root := doc.Content[0]
	if root.Kind == yaml.ScalarNode && root.Tag == "!!null" {
		return
	}
	if root.Kind != yaml.MappingNode {
		l.addError(name, "", "must hold keys like http.listen, as a mapping")
		return
	}
	l.mapping(name, "", root, map[string]int{})
}

// mapping sets the keys below path. Keys may be nested or contain dots.
func (l *loader) mapping(file, path string, node *yaml.Node, seen map[string]int) {
	for i := 0; i+1 < len(node.Content); i += 2 {
		name, n := node.Content[i], node.Content[i+1]
		if n.Kind == yaml.AliasNode {
			n = n.Alias
		}
		key := path + name.Value
		source := fmt.Sprintf("%s:%d", file, name.Line)
		k, known := keyByName[key]
		switch {
		case n.Kind == yaml.MappingNode && !known && isSection(key):
			l.mapping(file, key+".", n, seen)
			continue
		case !known && isSection(key) && n.Tag == "!!null":
			continue // a section without keys
		case !known:
			l.addError(key, source, "no such key%s", didYouMean(key))
			continue
		case seen[key] > 0:
			l.addError(key, source, "is set in line %d already", seen[key])
			continue
		}
		seen[key] = name.Line
		text, ok := scalar(n)
		if _, structured := k.value(l.config).(*destinationsValue); structured && !ok {
			b, err := yaml.Marshal(n)
			text, ok = string(b), err == nil
		}
		if !ok {
			l.addError(key, source, "must be one value, or a list of values")
			continue
		}
		l.set(k, text, source)
	}
}

// scalar returns the text that the environment would have for a YAML value.
func scalar(n *yaml.Node) (string, bool) {
	switch {
	case n.Kind == yaml.ScalarNode && n.Tag == "!!null":
		return "", true
	case n.Kind == yaml.ScalarNode:
		return n.Value, true
	case n.Kind == yaml.SequenceNode:
		items := make([]string, len(n.Content))
		for i, item := range n.Content {
			if item.Kind != yaml.ScalarNode {
				return "", false
			}
			items[i] = item.Value
		}
		return strings.Join(items, ","), true
	default:
		return "", false
	}
}

func isSection(path string) bool {
	return slices.ContainsFunc(keys, func(k Key) bool { return strings.HasPrefix(k.Name, path+".") })
}

// didYouMean suggests a key that differs only in its section or its separators.
func didYouMean(key string) string {
	fold := strings.NewReplacer(".", "", "_", "", "-", "").Replace
	last := key[strings.LastIndexByte(key, '.')+1:]
	for _, same := range []func(Key) bool{
		func(k Key) bool { return strings.EqualFold(fold(k.Name), fold(key)) },
		func(k Key) bool { return len(last) > 3 && strings.HasSuffix(k.Name, "."+last) },
	} {
		if i := slices.IndexFunc(keys, same); i >= 0 {
			return ": did you mean " + keys[i].Name + "?"
		}
	}
	return ""
}

// WriteYAML writes the configuration as a file that Load accepts, without secrets. A comment
// after each key has its meaning and the source of its value.
func (c *Config) WriteYAML(w io.Writer) error {
	root := &yaml.Node{Kind: yaml.MappingNode}
	sections := map[string]*yaml.Node{"": root}
	for _, k := range keys {
		parent, path := root, ""
		parts := strings.Split(k.Name, ".")
		for _, part := range parts[:len(parts)-1] {
			path += part + "."
			if sections[path] == nil {
				sections[path] = &yaml.Node{Kind: yaml.MappingNode}
				parent.Content = append(parent.Content, &yaml.Node{Kind: yaml.ScalarNode, Value: part}, sections[path])
			}
			parent = sections[path]
		}
		comment := k.Usage
		if source := c.sources[k.Name]; source != "" {
			comment += " (" + source + ")"
		}
		name := &yaml.Node{Kind: yaml.ScalarNode, Value: parts[len(parts)-1]}
		v := &yaml.Node{Kind: yaml.ScalarNode, Value: k.value(c).String(), LineComment: comment}
		var list yaml.Node
		switch _, structured := k.value(c).(*destinationsValue); {
		case v.Value == "":
			v.Style = yaml.DoubleQuotedStyle
		case structured:
			if err := yaml.Unmarshal([]byte(v.Value), &list); err != nil {
				return err
			}
			name.HeadComment, v = comment, list.Content[0]
		case k.Name != "store.url": // a list, whose URLs are redacted one by one
			v.Value = redact.Text(v.Value, v.Value)
		}
		parent.Content = append(parent.Content, name, v)
	}
	enc := yaml.NewEncoder(w)
	enc.SetIndent(2)
	if err := enc.Encode(root); err != nil {
		return err
	}
	return enc.Close()
}
