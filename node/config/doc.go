// Package config reads the configuration of a node. Its main type is [Config]. [Load] reads
// defaults, one YAML file, the environment and flags; each overrides the one before. It returns a
// valid Config, or [FieldErrors] with every error, its key and its source.
//
// The table in keys.go defines each key once. The names in the file ("http.listen"), in the
// environment (FOOTFALL_HTTP_LISTEN) and of flags (--http-listen), the help text and
// [Config.WriteYAML] follow from it.
package config
