#!/usr/bin/env bash
# Guess:   parquet.Compression(&zstd.Codec{Level: …}) is a setting like the other writer options, so each writer can make its own.
# Truth:   Each Codec value has a pool of encoders, and a new encoder allocates about 20 MB. A file of 20,000 rows then allocates many
#          times as much as with a shared Codec, and the pools keep the memory alive through the next garbage collection.
# Matters: A warehouse that is partitioned by table and month writes hundreds of small files at once. The encoders were half of our heap.
#          Keep one Codec for each level in a package variable.
# Source:  measured with github.com/parquet-go/parquet-go v0.32.0.
set -euo pipefail
command -v go >/dev/null || { echo "needs go" >&2; exit 2; }
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
cat >main.go <<'GO'
package main

import (
	"fmt"
	"io"
	"log"
	"runtime"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"
)

type order struct{ Customer, Cents int64 }

// megabytes returns the memory that writing one file allocates, on average.
func megabytes(codec func() *zstd.Codec) float64 {
	const files = 20
	rows := make([]order, 20_000)
	for i := range rows {
		rows[i] = order{int64(i), int64(i * 7)}
	}
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	for range files {
		if err := parquet.Write(io.Discard, rows, parquet.Compression(codec())); err != nil {
			log.Fatal(err)
		}
	}
	runtime.ReadMemStats(&after)
	return float64(after.TotalAlloc-before.TotalAlloc) / files / 1e6
}

func main() {
	one := &zstd.Codec{Level: zstd.SpeedDefault}
	own := megabytes(func() *zstd.Codec { return &zstd.Codec{Level: zstd.SpeedDefault} })
	shared := megabytes(func() *zstd.Codec { return one })
	fmt.Printf("parquet-go v0.32.0, files of 20,000 rows: %.1f MB allocated per file with its own Codec, %.1f MB with a shared one\n", own, shared)
	if own < 15 || own < 3*shared {
		log.Fatal("CHANGED: a new Codec is cheap")
	}
	fmt.Println("as described")
}
GO
go mod init finding 2>/dev/null
go get github.com/parquet-go/parquet-go@v0.32.0 2>/dev/null
go mod tidy 2>/dev/null
go run .
