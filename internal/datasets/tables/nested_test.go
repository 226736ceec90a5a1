package tables

import (
	"bytes"
	"testing"

	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"
)

type nestedValue struct {
	Text   *string `parquet:"text,optional"`
	Number *int64  `parquet:"number,optional"`
}

type nestedParam struct {
	Key   string      `parquet:"key"`
	Value nestedValue `parquet:"value"`
}

type nestedLine struct {
	Product string        `parquet:"product"`
	Price   *float64      `parquet:"price,optional"`
	Params  []nestedParam `parquet:"params,list"`
}

type nestedOrder struct {
	Order    int64 `parquet:"order"`
	Customer struct {
		ID *string `parquet:"id,optional"`
	} `parquet:"customer"`
	Params []nestedParam `parquet:"params,list"`
	Taxes  []struct {
		Rate float64 `parquet:"rate"`
	} `parquet:"taxes,list"`
	Tags  []string     `parquet:"tags,list"`
	Lines []nestedLine `parquet:"lines,list"`
}

const nestedJSON = `{"order":1,"customer":{"id":"ann"},"params":[{"key":"color","value":{"text":"red"}},{"key":"size","value":{"number":7}}],"taxes":[{"rate":19}],"tags":["a"],` +
	`"lines":[{"product":"tea","price":2.5,"params":[]},{"product":"pot"}]}
{"order":2,"customer":{},"params":[],"taxes":[],"tags":[],"lines":[]}
{"order":3,"customer":{"id":"bob"},"params":[{"key":"size","value":{"number":8}}],"lines":[{"product":"cup","price":1}]}
`

// Each object of the list with the most columns has a row, in JSON as in Parquet.
func TestNestedValues(t *testing.T) {
	orders := make([]nestedOrder, 3)
	for i := range orders {
		orders[i].Order = int64(i + 1)
	}
	orders[0].Customer.ID, orders[2].Customer.ID = new("ann"), new("bob")
	orders[0].Params = []nestedParam{{"color", nestedValue{Text: new("red")}}, {"size", nestedValue{Number: new(int64(7))}}}
	orders[2].Params = []nestedParam{{"size", nestedValue{Number: new(int64(8))}}}
	orders[0].Tags = []string{"a"}
	orders[0].Lines = []nestedLine{{Product: "tea", Price: new(2.5)}, {Product: "pot"}}
	orders[2].Lines = []nestedLine{{Product: "cup", Price: new(1.)}}
	var columns bytes.Buffer
	require.NoError(t, parquet.Write(&columns, orders))

	table, rows := read(t, Options{}, write(t, "orders.json", nestedJSON))
	require.Equal(t, []string{"order", "customer.id", "params.color.text", "params.size.number", "taxes", "tags", "lines.product", "lines.price"}, table.Columns)
	require.Equal(t, []string{`1: 1|ann|red|7|[{"rate":19}]|["a"]|tea|2.5`, `1: 1|ann|red|7|[{"rate":19}]|["a"]|pot|-`, "2: 2|-|-|-|-|-|-|-", "3: 3|bob|-|8|-|-|cup|1"}, rows)

	table, rows = read(t, Options{}, write(t, "orders.parquet", columns.String()))
	require.Equal(t, []string{"order", "customer.id", "lines.product", "lines.price"}, table.Columns)
	require.Len(t, table.Skipped, 2)
	require.Equal(t, []string{"1: 1|ann|tea|2.5", "1: 1|ann|pot|-", "2: 2|-|-|-", "3: 3|bob|cup|1"}, rows)

	layout := Layout{Has: []string{"order", "customer.id"}, Columns: []string{"order", "params.size.number", "lines.price", "later"}, Lines: "lines"}
	for name, text := range map[string]string{"orders.json": nestedJSON, "orders.parquet": columns.String()} {
		table, rows = read(t, Options{Layouts: []Layout{layout}}, write(t, name, text))
		require.Equal(t, layout.Columns, table.Columns)
		require.Equal(t, []string{"1: 1|7|2.5|-", "1: 1|7|-|-", "2: 2|-|-|-", "3: 3|8|1|-"}, rows, name)
	}
}
