// Package docs_test compares the documents with the program. It checks links, paths, commands and
// tables, generates the references, and runs the commands of the guides against a real node.
package docs_test

import (
	"os"
	"path/filepath"
	"testing"
)

// root is the path from this folder to the checkout.
const root = ".."

func TestMain(m *testing.M) {
	// A link named curl to this binary stands in for curl, which a machine may lack.
	if filepath.Base(os.Args[0]) == "curl" {
		os.Exit(curl(os.Args[1:]))
	}
	// TestScalingWalk starts this binary as nodes without TensorFlow.
	if filepath.Base(os.Args[0]) == "footfall-node" {
		os.Exit(serve(os.Args[1:]))
	}
	os.Exit(m.Run())
}
