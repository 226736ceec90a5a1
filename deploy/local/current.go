package local

import (
	"os"
	"path/filepath"
)

// CurrentRabbitMQ returns the value of [BrokerOptions.Prefix] that selects the current RabbitMQ,
// which tools/scripts/conda.sh installs.
func CurrentRabbitMQ(tb TB) string {
	tb.Helper()
	return condaPrefix(tb, "rabbitmq-server")
}

// CurrentPostgres returns the value of [PostgresOptions.Prefix] that selects the current
// PostgreSQL, which tools/scripts/conda.sh installs.
func CurrentPostgres(tb TB) string {
	tb.Helper()
	return condaPrefix(tb, "postgresql")
}

// condaPrefix returns the folder of a package that tools/scripts/conda.sh has installed.
func condaPrefix(tb TB, name string) string {
	tb.Helper()
	prefix, err := filepath.EvalSymlinks(filepath.Join(Checkout(tb), ".tools", name))
	if err == nil {
		_, err = os.Stat(filepath.Join(prefix, "ready"))
	}
	if err != nil {
		SkipMissing(tb, "%s is missing: run tools/scripts/conda.sh %s", name, name)
	}
	return prefix
}
