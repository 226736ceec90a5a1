package tables

import (
	"bytes"
	"compress/gzip"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"
	"github.com/xuri/excelize/v2"
	"golang.org/x/text/encoding/charmap"
	textunicode "golang.org/x/text/encoding/unicode"
)

// write creates a file and returns its path.
func write(t testing.TB, name, text string) string {
	path := filepath.Join(t.TempDir(), name)
	require.NoError(t, os.WriteFile(path, []byte(text), 0o600))
	return path
}

// read returns the rows of files as lines such as `3: a|b|-`, and invalid rows as `4! reason`.
func read(t testing.TB, o Options, paths ...string) (*Table, []string) {
	table, err := Open(t.Context(), paths, o)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, table.Close()) })
	return table, rowsOf(t, table)
}

func rowsOf(t testing.TB, table *Table) []string {
	var out []string
	require.NoError(t, table.Rows(t.Context(), func(r *Row) error {
		if r.Error != "" {
			out = append(out, fmt.Sprintf("%d! %s", r.Line, r.Error))
			return nil
		}
		out = append(out, fmt.Sprintf("%d: %s", r.Line, rowText(r.Fields)))
		return nil
	}))
	return out
}

func rowText(fields [][]byte) string {
	cells := make([]string, len(fields))
	for i, f := range fields {
		cells[i] = string(f)
		if f == nil {
			cells[i] = "-"
		}
	}
	return strings.Join(cells, "|")
}

func TestCSV(t *testing.T) {
	for name, c := range map[string]struct {
		text string
		rows string
	}{
		"comma":         {"order,date,price\n1,2024-01-02,2.50\n2,2024-01-03,\n", "2: 1|2024-01-02|2.50 3: 2|2024-01-03|-"},
		"semicolon":     {"order;date;price\r\n1;2024-01-02;2,50\r\n2;2024-01-03;3,5", "2: 1|2024-01-02|2,50 3: 2|2024-01-03|3,5"},
		"two columns":   {"order;price\n1,5;2,50\n2,5;3,5\n", "2: 1,5|2,50 3: 2,5|3,5"},
		"sep":           {"sep=|\norder|price\n1|2\n", "3: 1|2"},
		"title":         {"Orders of 2024\n\norder,date,price\n1,2024-01-02,2.50\n", "4: 1|2024-01-02|2.50"},
		"padded titles": {"Sales report,,,\nPeriod,2024-01,,\nShop,Main street,,\n,,,\norder,date,name,price\n1,2024-01-02,a,2.50\n", "6: 1|2024-01-02|a|2.50"},
		"footer":        {"order,name,date,price\n1,a,2024-01-02,2\n2,b,2024-01-02,2\n2,rows sent\nSeller: x", "2: 1|a|2024-01-02|2 3: 2|b|2024-01-02|2 4! " + string(Footer) + " 5! " + string(Footer)},
		"cut off":       {"order,name,date,price\n1,a,2024-01-02,2\n2,Kim Lee", "2: 1|a|2024-01-02|2 3! " + string(TooFewFields)},
		"no header":     {"1,2024-01-02,2.50\n2,2024-01-02,2.50\n", "1: 1|2024-01-02|2.50 2: 2|2024-01-02|2.50"},
		"quotes": {
			"order,name,price\n1,\"a, \"\"b\"\"\nc\",2\n2,\"\",3\n3,27\" tv,4\n", "2: 1|a, \"b\"\nc|2 4: 2|-|3 5: 3|27\" tv|4",
		},
		"stray quotes": {
			"order,name,price\n1,\"27 tv,2\n2,\"b\",3\n3,\"big\" box,4\n4,\"a \"big\" box\",4\n5,\"x\",5\n",
			"2: 1|\"27 tv|2 3: 2|b|3 4: 3|\"big\" box|4 5: 4|a \"big\" box|4 6: 5|x|5",
		},
		"open quote": {
			"order,name,price\n1,\"tv\n2,b,3\n3,c,4\n", "2! has a quote that is not closed 3: 2|b|3 4: 3|c|4",
		},
		"width":     {"order,name,price\n1,a\n2,b,3\n3,c,4,5\n4,d,5,,\n5,\"e,f\"\n", "2! has fewer fields than the header 3: 2|b|3 4! has more fields than the header 5: 4|d|5 6! has fewer fields than the header"},
		"NUL":       {"order,price\n1,2\n\x00\x00\x00\n2,3\x00\n4,5\n", "2: 1|2 3! contains NUL bytes 4! contains NUL bytes 5: 4|5"},
		"line ends": {"order,price\r\n1,2\n\n2,3\r\n,\n4,5", "2: 1|2 4: 2|3 6: 4|5"},
		"old Mac":   {"order,price\r1,2\r2,3\r", "2: 1|2 3: 2|3"},
		"mixed encodings": {
			"order,name\n1,caf\xe9 \x80\n2,café\n", "2: 1|café € 3: 2|café",
		},
	} {
		t.Run(name, func(t *testing.T) {
			_, rows := read(t, Options{}, write(t, "orders.csv", c.text))
			require.Equal(t, c.rows, strings.Join(rows, " "))
		})
	}
}

func TestDamagedFileGoesOnWithTheNext(t *testing.T) {
	var text, packed bytes.Buffer
	text.WriteString("order,price\n")
	for i := range 100_000 {
		fmt.Fprintf(&text, "%d,%d\n", i, rand.IntN(1e9))
	}
	z := gzip.NewWriter(&packed)
	_, _ = z.Write(text.Bytes())
	require.NoError(t, z.Close())
	_, rows := read(t, Options{}, write(t, "a.csv.gz", packed.String()[:packed.Len()/2]), write(t, "b.csv", "price,order\n3,7\n"))
	require.Greater(t, len(rows), 1000)
	require.Contains(t, rows[len(rows)-2], string(FileDamaged))
	require.Equal(t, "2: 7|3", rows[len(rows)-1])
	lines := strings.Split(text.String(), "\n")
	for i, row := range rows[:len(rows)-2] {
		require.Equal(t, fmt.Sprintf("%d: %s", i+2, strings.ReplaceAll(lines[i+1], ",", "|")), row)
	}
}

func TestGroups(t *testing.T) {
	for _, memory := range []int64{0, 1 << 20, 64 << 10} {
		g := NewGroups(GroupOptions{Memory: memory, Dir: t.TempDir()})
		want := map[string][]string{}
		for range 100_000 {
			key := fmt.Sprint(rand.IntN(20_000))
			line := strings.Repeat("x", rand.IntN(100))
			if rand.IntN(10_000) == 0 {
				line = strings.Repeat("y", 5000)
			}
			want[key] = append(want[key], line)
			require.NoError(t, g.Add([]byte(key), []byte(line)))
		}
		require.Equal(t, memory != 0, g.store.Written() > 0)
		require.NoError(t, g.Each(t.Context(), func(key []byte, lines [][]byte) error {
			require.Equal(t, want[string(key)], strings.Split(string(bytes.Join(lines, []byte{'\n'})), "\n"), string(key))
			delete(want, string(key))
			return nil
		}))
		require.Empty(t, want)
		require.NoError(t, g.Close())
	}
}

func TestGroupsRefusesAGiantGroup(t *testing.T) {
	g := NewGroups(GroupOptions{Memory: 1 << 20, Dir: t.TempDir()})
	for range 20_000 {
		require.NoError(t, g.Add([]byte("EUR"), make([]byte, 100)))
	}
	err := g.Each(t.Context(), func([]byte, [][]byte) error { return nil })
	require.ErrorContains(t, err, `"EUR" has more lines than fit into memory`)
	require.NoError(t, g.Close())
}

func TestSample(t *testing.T) {
	for _, lines := range []int{5, 5_000, 500_000} {
		var text strings.Builder
		text.WriteString("order,price\n")
		for i := range lines {
			fmt.Fprintf(&text, "%d,2.50\n", i)
		}
		path := write(t, "orders.csv", text.String())
		table, err := Open(t.Context(), []string{path, path}, Options{})
		require.NoError(t, err)
		rows, err := table.Sample(t.Context(), 60)
		require.NoError(t, err)
		require.Len(t, rows, min(60, 2*lines))
		seen := map[string]int{}
		for _, r := range rows {
			seen[string(r.Fields[0])]++
		}
		require.Len(t, seen, min(30, lines), "no row twice")
		require.Contains(t, seen, "0")
		require.Contains(t, seen, fmt.Sprint(lines-1))
	}
}

// orders is the table of TestFormats. Its values need care in at least one format.
var orders = []struct {
	Order    int64     `parquet:"order"`
	Date     time.Time `parquet:"date,timestamp(millisecond:local)"`
	Name     *string   `parquet:"name,optional"`
	Price    float64   `parquet:"price"`
	Customer *int32    `parquet:"customer,optional"`
}{
	{536365, time.Date(2010, 12, 1, 8, 26, 0, 0, time.UTC), new("café, \"big\"\nbox €"), 2.55, new(int32(17850))},
	{536366, time.Date(2010, 12, 1, 0, 0, 0, 0, time.UTC), nil, 1234.5, nil},
	{1234567890123, time.Date(2011, 3, 31, 23, 59, 59, 0, time.UTC), new("0012"), -0.1, new(int32(7))},
}

// formats returns files with the orders by name.
func formats(t testing.TB) map[string]string {
	var commas, semicolons, ndjson bytes.Buffer
	commas.WriteString("order,date,name,price,customer\n")
	semicolons.WriteString("order;date;name;price;customer\r\n")
	book := excelize.NewFile()
	require.NoError(t, book.SetSheetRow("Sheet1", "A1", &[]any{"Orders of the shop"}))
	require.NoError(t, book.SetSheetRow("Sheet1", "A3", &[]any{"order", "date", "name", "price", "customer"}))
	format := "dd/mm/yyyy hh:mm"
	style, err := book.NewStyle(&excelize.Style{CustomNumFmt: &format})
	require.NoError(t, err)
	for i, o := range orders {
		date := o.Date.Format("2006-01-02T15:04:05")
		name, customer := "", ""
		row := []any{o.Order, o.Date, nil, o.Price, nil}
		if o.Name != nil {
			name = `"` + strings.ReplaceAll(*o.Name, `"`, `""`) + `"`
			row[2] = *o.Name
		}
		if o.Customer != nil {
			customer = fmt.Sprint(*o.Customer)
			row[4] = *o.Customer
		}
		fmt.Fprintf(&commas, "%d,%s,%s,%v,%s\n", o.Order, date, name, o.Price, customer)
		fmt.Fprintf(&semicolons, "%d;%s;%s;%s;%s\r\n", o.Order, date, name, strings.Replace(fmt.Sprint(o.Price), ".", ",", 1), customer)
		line, err := json.Marshal(map[string]any{"order": o.Order, "date": date, "name": o.Name, "price": o.Price, "customer": o.Customer})
		require.NoError(t, err)
		ndjson.Write(append(line, '\n'))
		cell := fmt.Sprintf("A%d", i+4)
		require.NoError(t, book.SetSheetRow("Sheet1", cell, &row))
		require.NoError(t, book.SetCellStyle("Sheet1", "B"+cell[1:], "B"+cell[1:], style))
	}
	var packed, zstandard, columns bytes.Buffer
	z := gzip.NewWriter(&packed)
	_, _ = z.Write(commas.Bytes())
	require.NoError(t, z.Close())
	zs, err := zstd.NewWriter(&zstandard)
	require.NoError(t, err)
	_, _ = zs.Write(ndjson.Bytes())
	require.NoError(t, zs.Close())
	require.NoError(t, parquet.Write(&columns, orders))
	workbook, err := book.WriteToBuffer()
	require.NoError(t, err)
	utf16, err := textunicode.UTF16(textunicode.LittleEndian, textunicode.UseBOM).NewEncoder().String(semicolons.String())
	require.NoError(t, err)
	utf16be, err := textunicode.UTF16(textunicode.BigEndian, textunicode.IgnoreBOM).NewEncoder().String(commas.String())
	require.NoError(t, err)
	windows, err := charmap.Windows1252.NewEncoder().String(semicolons.String())
	require.NoError(t, err)
	list := "[" + strings.ReplaceAll(strings.TrimSpace(ndjson.String()), "\n", ",") + "]"

	return map[string]string{
		"commas.csv":     commas.String(),
		"bom.csv":        bom + commas.String(),
		"tabs.tsv":       strings.NewReplacer(", ", ", ", ",", "\t").Replace(commas.String()),
		"semicolons.csv": semicolons.String(),
		"utf16.csv":      utf16,
		"utf16be.csv":    utf16be,
		"windows.csv":    windows,
		"lines.ndjson":   ndjson.String(),
		"list.json":      list,
		"pretty.json":    strings.ReplaceAll(strings.ReplaceAll(list, "{", "{\n  "), "},", "},\n"),
		"csv.gz":         packed.String(),
		"ndjson.zst":     zstandard.String(),
		"orders.parquet": columns.String(),
		"orders.xlsx":    workbook.String(),
	}
}

func TestFormats(t *testing.T) {
	const want = "536365|2010-12-01T08:26:00|café, \"big\"\nbox €|2.55|17850 536366|2010-12-01T00:00:00|-|1234.5|- 1234567890123|2011-03-31T23:59:59|0012|-0.1|7"
	for name, text := range formats(t) {
		t.Run(name, func(t *testing.T) {
			table, err := Open(t.Context(), []string{write(t, name, text)}, Options{})
			require.NoError(t, err)
			var rows []string
			position := map[string]int{}
			for i, c := range table.Columns {
				position[c] = i
			}
			require.Len(t, position, 5)
			require.NoError(t, table.Rows(t.Context(), func(r *Row) error {
				require.Empty(t, r.Error)
				var fields [][]byte
				for _, c := range []string{"order", "date", "name", "price", "customer"} {
					fields = append(fields, r.Fields[position[c]])
				}
				rows = append(rows, rowText(fields))
				return nil
			}))
			got := strings.Join(rows, " ")
			if table.Files[0].DecimalComma {
				got = strings.NewReplacer("2,55", "2.55", "1234,5", "1234.5", "-0,1", "-0.1").Replace(got)
			}
			require.Equal(t, want, got)
			_, size := table.Progress()
			require.Equal(t, int64(len(text)), size)
		})
	}
}

// FuzzOpen reads damaged files. Whatever is in a file, the table reads to its end, or Open returns
// an error.
func FuzzOpen(f *testing.F) {
	for _, text := range formats(f) {
		f.Add([]byte(text))
	}
	f.Add([]byte("{}"))
	f.Add([]byte("order;name\n1;\"a\"\"b\nc\";\n\x00\n2;\"x\n"))
	path := filepath.Join(f.TempDir(), "orders")
	f.Fuzz(func(t *testing.T, text []byte) {
		path := fmt.Sprint(path, os.Getpid())
		require.NoError(t, os.WriteFile(path, text, 0o600))
		table, err := Open(t.Context(), []string{path}, Options{})
		if err != nil {
			return
		}
		line := int64(0)
		require.NoError(t, table.Rows(t.Context(), func(r *Row) error {
			require.GreaterOrEqual(t, r.Line, line)
			line = r.Line
			require.Len(t, r.Fields, len(table.Columns))
			for _, f := range r.Fields {
				require.True(t, f == nil || r.Error == "" && len(f) > 0)
				require.True(t, utf8.Valid(f))
			}
			return nil
		}))
		_, err = table.Sample(t.Context(), 10)
		require.NoError(t, err)
	})
}

// TestSheets reads a workbook that was split into sheets, with a title, a header in two rows, a
// formula, and sheets with other things.
func TestSheets(t *testing.T) {
	book := excelize.NewFile()
	require.NoError(t, book.SetSheetName("Sheet1", "Read me"))
	require.NoError(t, book.SetCellValue("Read me", "A1", "Orders by year"))
	for i, sheet := range []string{"2024", "2025", "hidden"} {
		_, err := book.NewSheet(sheet)
		require.NoError(t, err)
		for j, row := range [][]any{
			{"Export of the shop"}, {"Order", nil, "Value", nil}, {"Number", "Date", "Amount", "Paid"}, {1000 + i, "2024-01-02", 12.5, true}, nil, {2000 + i, "2024-01-03", 7},
		} {
			require.NoError(t, book.SetSheetRow(sheet, fmt.Sprintf("A%d", j+1), &row))
		}
		require.NoError(t, book.MergeCell(sheet, "A2", "B2"))
		require.NoError(t, book.SetCellFormula(sheet, "C4", "5*2.5"))
	}
	require.NoError(t, book.SetSheetVisible("hidden", false))
	text, err := book.WriteToBuffer()
	require.NoError(t, err)
	all, _ := read(t, Options{}, write(t, "orders.xlsx", text.String()))
	table := all.Select(1, 2)
	rows := rowsOf(t, table)
	require.Equal(t, []string{"Number", "Date", "Amount", "Paid"}, table.Columns)
	require.Equal(t, []string{"4: 1000|2024-01-02|12.5|true", "6: 2000|2024-01-03|7|-", "4: 1001|2024-01-02|12.5|true", "6: 2001|2024-01-03|7|-"}, rows)
	require.Len(t, all.Files, 3)
	require.Len(t, all.Skipped, 1)
}

// TestShuffledLinesGiveTheSameGroups gathers the lines of two files, in order and shuffled over
// both.
func TestShuffledLinesGiveTheSameGroups(t *testing.T) {
	var lines []string
	for order := range 500 {
		for line := range 1 + order%7 {
			lines = append(lines, fmt.Sprintf("%d,%d.50", order, line))
		}
	}
	groups := func() map[string][]string {
		half := len(lines) / 2
		table, err := Open(t.Context(), []string{
			write(t, "a.csv", "order,price\n"+strings.Join(lines[:half], "\n")), write(t, "b.csv", "order,price\n"+strings.Join(lines[half:], "\n")),
		}, Options{})
		require.NoError(t, err)
		g := NewGroups(GroupOptions{Memory: 64 << 10, Dir: t.TempDir()})
		defer g.Close()
		require.NoError(t, table.Rows(t.Context(), func(r *Row) error { return g.Add(r.Fields[0], r.Fields[1]) }))
		out := map[string][]string{}
		require.NoError(t, g.Each(t.Context(), func(key []byte, lines [][]byte) error {
			require.NotContains(t, out, string(key))
			out[string(key)] = slices.Sorted(strings.SplitSeq(string(bytes.Join(lines, []byte{' '})), " "))
			return nil
		}))
		return out
	}
	want := groups()
	require.Len(t, want, 500)
	rand.Shuffle(len(lines), func(i, j int) { lines[i], lines[j] = lines[j], lines[i] })
	require.Equal(t, want, groups())
}
