package warehousetest

import (
	"os"
	"testing"
)

// Spark returns a Python that has PySpark. Spark listens on the loopback interface only.
func Spark(t testing.TB) string {
	t.Helper()
	python := os.Getenv("FOOTFALL_SPARK_PYTHON")
	if python == "" {
		t.Fatal(`FOOTFALL_SPARK_PYTHON must name a Python with PySpark: run make spark, then eval "$(make -s env)"`)
	}
	for name, value := range map[string]string{
		"SPARK_LOCAL_IP": "127.0.0.1", "PYSPARK_PYTHON": python,
		"PYSPARK_SUBMIT_ARGS": "--master local[2] --conf spark.ui.enabled=false --conf spark.driver.host=127.0.0.1 --conf spark.sql.shuffle.partitions=4 pyspark-shell",
	} {
		t.Setenv(name, value)
	}
	return python
}
