package warehouse

import (
	"cmp"
	"fmt"
	"path"
	"regexp"
	"strconv"
)

// File names a file of the warehouse. Names are unique and files never change: new content comes in
// new files.
type File struct {
	Table string
	// Month is the rows' month in UTC, such as 2026-12.
	Month string
	// Log identifies the shard's log: see [LogName].
	Log string
	// Shard is [AllShards] for a file with rows of all shards.
	Shard int
	// Epoch grows whenever a writer starts on the shard, even if the store went back in time. Number
	// counts the writer's files.
	Epoch  uint64
	Number int
	// From and Next are the offsets of the first message that the file may have rows of, and of the
	// first one after it; for several shards, the sums of these offsets. In the table products, From
	// is the version of the catalogue.
	From, Next uint64
}

// AllShards is the shard of files with rows of all shards.
const AllShards = -1

// Path returns the file's path in the warehouse.
func (f File) Path() string {
	return fmt.Sprintf("%s/month=%s/%s-shard-%s-epoch-%08d-%04d-%012d-%012d.parquet", f.Table, f.Month, f.Log, shardName(f.Shard), f.Epoch, f.Number, f.From, f.Next)
}

func shardName(shard int) string {
	if shard == AllShards {
		return "all"
	}
	return fmt.Sprintf("%04d", shard)
}

func (f File) String() string { return f.Path() }

var filePattern = regexp.MustCompile(`^([a-z_]+)/month=([0-9]{4}-[0-9]{2})/([0-9a-z]+)-shard-([0-9]+|all)-epoch-([0-9]+)-([0-9]+)-([0-9]+)-([0-9]+)\.parquet$`)

// ParseFile is the inverse of [File.Path]. It reports whether the path names a warehouse file.
func ParseFile(p string) (f File, ok bool) {
	m := filePattern.FindStringSubmatch(path.Clean(p))
	if m == nil {
		return File{}, false
	}
	number := func(s string) uint64 {
		n, err := strconv.ParseUint(s, 10, 64)
		ok = ok && err == nil
		return n
	}
	ok = true
	shard := AllShards
	if m[4] != "all" {
		shard = int(number(m[4]))
	}
	f = File{
		Table: m[1], Month: m[2], Log: m[3], Shard: shard, Epoch: number(m[5]), Number: int(number(m[6])),
		From: number(m[7]), Next: number(m[8]),
	}
	return f, ok
}

// Compare sorts files by table, month and shard, then as they were written.
func (f File) Compare(g File) int {
	return cmp.Or(
		cmp.Compare(f.Table, g.Table), cmp.Compare(f.Month, g.Month), cmp.Compare(f.Shard, g.Shard), cmp.Compare(f.Log, g.Log),
		cmp.Compare(f.Epoch, g.Epoch), cmp.Compare(f.Number, g.Number))
}
