#!/usr/bin/env bash
# Guess:   WriteRowGroup copies a row group without encoding it again if the writer has the options with which the group was written.
# Truth:   It does, unless a dictionary column with repeated values has a Bloom filter. The writer sizes that filter for the distinct
#          values, but copies only a filter that has the size for all values. It then compresses the group again, and does not say so.
# Matters: The customer ID of order lines is such a column. Concatenating files then costs as much CPU as writing them.
# Source:  measured with github.com/parquet-go/parquet-go v0.32.0.
set -euo pipefail
command -v go >/dev/null || { echo "needs go" >&2; exit 2; }
dir=$(mktemp -d)
trap 'rm -rf "$dir"' EXIT
cd "$dir"
cat >main.go <<'GO'
package main

import (
	"bytes"
	"fmt"
	"io"
	"log"

	"github.com/parquet-go/parquet-go"
	"github.com/parquet-go/parquet-go/compress/zstd"
)

type line struct {
	Customer string `parquet:"customer,dict"`
	Cents    int64  `parquet:"cents"`
}

type countingCodec struct {
	zstd.Codec
	pages int
}

func (c *countingCodec) Encode(dst, src []byte) ([]byte, error) {
	c.pages++
	return c.Codec.Encode(dst, src)
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

// recompressed returns how many pages are compressed while a row group is passed to a second writer.
func recompressed(linesPerCustomer int, options ...parquet.WriterOption) int {
	codec := new(countingCodec)
	options = append(options, parquet.Compression(codec))
	rows := make([]line, 20_000)
	for i := range rows {
		rows[i] = line{fmt.Sprint("c", i/linesPerCustomer), int64(i)}
	}
	var first bytes.Buffer
	check(parquet.Write(&first, rows, options...))
	file, err := parquet.OpenFile(bytes.NewReader(first.Bytes()), int64(first.Len()))
	check(err)
	codec.pages = 0
	w := parquet.NewGenericWriter[line](io.Discard, options...)
	_, err = w.WriteRowGroup(file.RowGroups()[0])
	check(err)
	check(w.Close())
	return codec.pages
}

func main() {
	filter := parquet.BloomFilters(parquet.SplitBlockFilter(10, "customer"))
	plain, distinct, repeated := recompressed(10), recompressed(1, filter), recompressed(10, filter)
	fmt.Printf("parquet-go v0.32.0, pages compressed again: %d without a filter, %d with a filter of distinct values, %d of repeated values\n",
		plain, distinct, repeated)
	if plain != 0 || distinct != 0 || repeated == 0 {
		log.Fatal("CHANGED")
	}
	fmt.Println("as described")
}
GO
go mod init finding 2>/dev/null
go get github.com/parquet-go/parquet-go@v0.32.0 2>/dev/null
go mod tidy 2>/dev/null
go run .
