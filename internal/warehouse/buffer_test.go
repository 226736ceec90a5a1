package warehouse

import (
	"bytes"
	"cmp"
	"fmt"
	"math/rand/v2"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"
)

// TestBuffer writes random rows of the tables with all types of fields, and compares the values in
// the files with the ones that parquet-go makes of the structs.
func TestBuffer(t *testing.T) {
	testBuffer(t, Events)
	testBuffer(t, OrderLines)
	testBuffer(t, Refunds)
	testBuffer(t, Customers)
	testBuffer(t, Outcomes)
	testBuffer(t, QualityOfModels)
	testBuffer(t, Transitions)
}

func testBuffer[R any](t *testing.T, table Table[R]) {
	t.Helper()
	l, random := layouts[table.Name], rand.New(rand.NewPCG(1, 2))
	rows := make([]R, 700)
	for i := range rows {
		randomize(random, reflect.ValueOf(&rows[i]).Elem())
	}
	files := table.splitByMonth(File{}, rows)
	key := func(row *R) string { return l.schema.Deconstruct(nil, row)[l.key.column].String() }
	slices.SortStableFunc(rows, func(a, b R) int {
		return cmp.Or(cmp.Compare(table.month(&a), table.month(&b)), strings.Compare(key(&a), key(&b)), table.compare(&a, &b))
	})
	var reference bytes.Buffer
	require.NoError(t, parquet.Write(&reference, rows))
	want, err := parquet.Read[R](bytes.NewReader(reference.Bytes()), int64(reference.Len()))
	require.NoError(t, err)
	var have []R
	for _, f := range files {
		content, err := f.encode(t.Context().Err)
		require.NoError(t, err)
		some, err := parquet.Read[R](bytes.NewReader(content.body), int64(len(content.body)))
		require.NoError(t, err)
		require.Len(t, some, int(content.rows))
		have = append(have, some...)
	}
	require.Len(t, have, len(want))
	for i := range want {
		require.Equal(t, want[i], have[i], table.Name)
	}
}

// randomize sets a value. It leaves a third of the optional ones empty.
func randomize(random *rand.Rand, v reflect.Value) {
	switch kind := v.Kind(); {
	case v.Type() == reflect.TypeFor[time.Time]():
		v.Set(reflect.ValueOf(time.UnixMicro(1_790_000_000e6 + random.Int64N(30*86_400e6)).UTC()))
	case kind == reflect.Struct:
		for _, field := range v.Fields() {
			randomize(random, field)
		}
	case kind == reflect.Int32:
		v.SetInt(random.Int64N(40))
	case kind == reflect.Int64:
		v.SetInt(int64(random.Uint64()) >> random.IntN(64))
	case kind == reflect.Uint8:
		v.SetUint(random.Uint64N(256))
	case v.CanFloat():
		v.SetFloat(random.NormFloat64())
	case kind == reflect.Bool:
		v.SetBool(random.IntN(2) == 0)
	case random.IntN(3) == 0:
	case kind == reflect.String && random.IntN(300) == 0:
		v.SetString("customer-" + strings.Repeat("x", 2*blockSize))
	case kind == reflect.String:
		v.SetString(fmt.Sprint("customer-", random.IntN(3), "-12345678-", random.IntN(20)))
	case kind == reflect.Pointer:
		v.Set(reflect.New(v.Type().Elem()))
		randomize(random, v.Elem())
	case kind == reflect.Slice:
		v.Set(reflect.MakeSlice(v.Type(), 3, 3).Slice(0, 1+random.IntN(3)))
		for i := range v.Len() {
			randomize(random, v.Index(i))
		}
	default:
		v.Set(reflect.MakeMap(v.Type()))
		for range 1 + random.IntN(3) {
			key, value := reflect.New(v.Type().Key()).Elem(), reflect.New(v.Type().Elem()).Elem()
			randomize(random, key)
			randomize(random, value)
			v.SetMapIndex(key, value)
		}
	}
}
