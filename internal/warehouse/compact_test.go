package warehouse

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/require"
)

// TestMergeable adds files of one size to a month, and counts the files and the rewritten rows.
func TestMergeable(t *testing.T) {
	for name, tt := range map[string]struct {
		rows, writes int64
		past         bool
		// maxFiles is the most files at any time. maxRewritten is the most rewritten rows per write.
		maxFiles     int
		maxRewritten int64
	}{
		"an import":                     {rows: 60_000, writes: 6, past: true, maxFiles: 6},
		"large files":                   {rows: 180_000, writes: 20, past: true, maxFiles: 20},
		"a small shard's past":          {rows: 100, writes: 10, past: true, maxFiles: 1, maxRewritten: 1000},
		"a flush a minute for a month":  {rows: 20, writes: 43_200, maxFiles: 24, maxRewritten: 600},
		"a large shop's hourly batches": {rows: 14_000, writes: 720, maxFiles: 40, maxRewritten: 2 * 14_000},
	} {
		t.Run(name, func(t *testing.T) {
			var (
				files     []FileInfo
				rewritten int64
			)
			for range tt.writes {
				files = append(files, FileInfo{Rows: tt.rows})
				if merged := mergeable(files, tt.past); len(merged) > 0 {
					var one FileInfo
					for _, f := range merged {
						one.Rows += f.Rows
					}
					rewritten += one.Rows
					files = slices.Replace(files, 0, len(merged), one)
				}
				require.LessOrEqual(t, len(files), tt.maxFiles)
			}
			require.LessOrEqual(t, rewritten/tt.writes, tt.maxRewritten)
		})
	}
}
