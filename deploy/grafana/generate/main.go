// Generate writes Grafana's dashboards into a folder: `make generate`.
package main

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"

	"footfall/deploy/grafana"
)

func main() {
	into := flag.String("into", "deploy/grafana/dashboards", "folder for the dashboards")
	runbooks := flag.String("runbooks", grafana.DefaultRunbooks, "address of the runbooks for browsers")
	flag.Parse()
	if err := run(*into, *runbooks); err != nil {
		fmt.Fprintf(os.Stderr, "footfall: %v\n", err)
		os.Exit(1)
	}
}

func run(into, runbooks string) error {
	all, err := grafana.Dashboards(runbooks)
	if err != nil {
		return err
	}
	for _, d := range all {
		if err := os.WriteFile(filepath.Join(into, d.File), d.JSON, 0o644); err != nil { //nolint:gosec // they hold no secrets
			return err
		}
	}
	return nil
}
