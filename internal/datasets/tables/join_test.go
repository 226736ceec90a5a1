package tables

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/require"
)

func TestJoin(t *testing.T) {
	defer func(before int64) { indexMemory = before }(indexMemory)
	for _, indexMemory = range []int64{0, 1 << 20} {
		all, _ := read(t, Options{},
			write(t, "lines.csv", "order,price\n1,2.50\n1,3\n02,4\n3,5\n9,6\n"),
			write(t, "orders.csv", "id;buyer;price\n1;a;1.234,50\n2;b;1,5\n2;b;1,5\n3;a;1\n3;b;1\n4;z;2,5\nbroken\n"),
			write(t, "buyers.csv", "code,town\na,Ulm\nb,Rom\nc,Bern\n"))
		table, err := all.Select(0).Join(t.Context(), Join{Table: "orders", Key: "id", From: "order"}, all.Select(1))
		require.NoError(t, err)
		table.Joined[0].Complete = true
		table, err = table.Join(t.Context(), Join{Table: "buyers", Key: "code", From: "buyer"}, all.Select(2))
		require.NoError(t, err)
		require.Equal(t, []string{"order", "price", "buyer", "orders.price", "town"}, table.Columns)
		var rows []string
		require.NoError(t, table.Rows(t.Context(), func(r *Row) error {
			rows = append(rows, fmt.Sprintf("%d:%d %s %d%s", r.File, r.Line, rowText(r.Fields), r.Match, r.Error))
			return nil
		}))
		require.Equal(t, []string{
			"0:2 1|2.50|a|1,234.50|Ulm 0", "0:3 1|3|a|1,234.50|Ulm 0", "0:4 02|4|b|1.5|Rom 0", "0:5 3|5|b|1|Rom 2", "0:6 9|6|-|-|- 1",
			"1:7 4|-|z|2,5|- 3", "1:8 -|-|-|-|- 3" + string(TooFewFields),
		}, rows)
		require.EqualValues(t, 1, table.Joined[0].Conflicts)
		_, matches, err := table.CountMatches(t.Context())
		require.NoError(t, err)
		require.Equal(t, []Matches{{Missing: 1, Example: "9", Unnamed: 1}, {Missing: 1, Example: "z", Unnamed: 1}}, matches)
		require.Equal(t, []string{"2: -|-|a|-|Ulm", "3: -|-|b|-|Rom", "4: -|-|c|-|Bern"}, rowsOf(t, table.Part(table.Joined[1])))
		sample, err := table.Sample(t.Context(), 10)
		require.NoError(t, err)
		require.Equal(t, "1|2.50|a|1,234.50|Ulm", rowText(sample[0].Fields))
	}
}
