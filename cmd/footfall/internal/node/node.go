// Package node implements 'footfall node' and 'footfall health'.
package node

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"

	"github.com/spf13/cobra"
)

const nodeBinary = "footfall-node"

// NewCommand returns the command 'footfall node'.
func NewCommand() *cobra.Command {
	return &cobra.Command{
		Use:   "node [FLAGS]",
		Short: "Start a node (runs footfall-node)",
		Long: `Start a node. The command runs the binary footfall-node, from the folder of this binary or from
PATH, with all flags after 'node'. 'footfall node --help' lists them.`,
		Example: `  footfall node
  footfall node --config footfall.yaml --clock driven`,
		DisableFlagParsing: true,
		RunE: func(_ *cobra.Command, args []string) error {
			return runNode(args)
		},
	}
}

func runNode(args []string) error {
	path, err := FindBinary()
	if err != nil {
		return err
	}
	// Exec replaces this process, so the node receives the signals and sets the exit code.
	return fmt.Errorf("start %s: %w", path, syscall.Exec(path, append([]string{nodeBinary}, args...), os.Environ()))
}

// FindBinary looks for footfall-node in the folder of this binary, then on PATH.
func FindBinary() (string, error) {
	self, err := os.Executable()
	if err == nil {
		if beside, err := exec.LookPath(filepath.Join(filepath.Dir(self), nodeBinary)); err == nil {
			return beside, nil
		}
	}
	path, err := exec.LookPath(nodeBinary)
	if err != nil {
		return "", errors.New(nodeBinary + " not found in the folder of this binary or on PATH; build it with 'make build'")
	}
	return path, nil
}
