package cli

import (
	"github.com/spf13/cobra"
)

// ExactArgs requires one argument for each name. The error names the one that is missing.
func ExactArgs(names ...string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) < len(names) {
			return Usagef("%s is missing", names[len(args)])
		}
		if len(args) > len(names) {
			return Usagef("unexpected argument %q", args[len(names)])
		}
		return nil
	}
}

// OneOrMoreArgs requires at least one argument. name describes it in the error.
func OneOrMoreArgs(name string) cobra.PositionalArgs {
	return func(_ *cobra.Command, args []string) error {
		if len(args) == 0 {
			return Usagef("%s is missing", name)
		}
		return nil
	}
}

// OptionalLastArg is ExactArgs with an optional last argument.
func OptionalLastArg(names ...string) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) == len(names)-1 {
			return nil
		}
		return ExactArgs(names...)(cmd, args)
	}
}

// SubcommandsOnly rejects the arguments of a command that only has subcommands: cobra has already
// matched the known ones.
func SubcommandsOnly() cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		if len(args) > 0 {
			return Usagef("unknown command '%s %s'", cmd.CommandPath(), args[0])
		}
		return nil
	}
}
