package tables

import (
	"archive/zip"
	"bytes"
	"compress/gzip"
	"os"
	"strings"
	"testing"

	"github.com/klauspost/compress/zstd"
	"github.com/parquet-go/parquet-go"
	"github.com/stretchr/testify/require"
	"github.com/xuri/excelize/v2"
)

// zipped returns a ZIP file with alternating names and contents. A name with "secret" is marked as
// encrypted.
func zipped(t *testing.T, members ...string) string {
	var b bytes.Buffer
	w := zip.NewWriter(&b)
	for i := 0; i < len(members); i += 2 {
		header := &zip.FileHeader{Name: members[i], Method: zip.Deflate}
		if strings.Contains(members[i], "secret") {
			header.Flags = 1
		}
		member, err := w.CreateHeader(header)
		require.NoError(t, err)
		_, err = member.Write([]byte(members[i+1]))
		require.NoError(t, err)
	}
	require.NoError(t, w.Close())
	return b.String()
}

func gzipped(t *testing.T, text string) string {
	var b bytes.Buffer
	w := gzip.NewWriter(&b)
	_, err := w.Write([]byte(text))
	require.NoError(t, err)
	require.NoError(t, w.Close())
	return b.String()
}

// workbookOf and parquetOf return files with the column note, which has one value n times.
func workbookOf(t *testing.T, value string, n int) string {
	book := excelize.NewFile()
	column := []string{"note"}
	for range n {
		column = append(column, value)
	}
	require.NoError(t, book.SetSheetCol("Sheet1", "A1", &column))
	b, err := book.WriteToBuffer()
	require.NoError(t, err)
	return b.String()
}

func parquetOf(t *testing.T, value string, n int) string {
	rows := make([]struct {
		Note string `parquet:"note,dict"`
	}, n)
	for i := range rows {
		rows[i].Note = value
	}
	var b bytes.Buffer
	require.NoError(t, parquet.Write(&b, rows))
	return b.String()
}

func TestZIP(t *testing.T) {
	dir := t.TempDir()
	path := write(t, "all.zip", zipped(t,
		"d/4.parquet.gz", gzipped(t, parquetOf(t, "four", 1)), "../../1.csv", "note\none\n", "d/", "", `d\2.csv.gz`, gzipped(t, "note\ntwo\n"),
		"d/3.xlsx", workbookOf(t, "three", 1), "__MACOSX/d/._3.xlsx", "\x00\x05", "d/.DS_Store", "\x00", "logo.png", "\x89PNG", "none.csv", ""))
	table, rows := read(t, Options{Dir: dir}, path)
	require.ElementsMatch(t, []string{"2: one", "2: two", "2: three", "1: four"}, rows)
	require.Equal(t, path+"/1.csv", table.Files[0].Path)
	require.Equal(t, []string{path + "/logo.png is no table", path + "/none.csv is empty"}, table.Skipped)
	left, err := os.ReadDir(dir)
	require.NoError(t, err)
	require.Empty(t, left)
}

func TestErrorsSayWhatToDo(t *testing.T) {
	good := zipped(t, "a.csv", "note\n"+strings.Repeat("one\n", 100))
	many := make([]string, 0, 2*maxMembers+2)
	for range maxMembers + 1 {
		many = append(many, "a.csv", "")
	}
	for want, content := range map[string]string{
		"is encrypted: unpack it with its password":             zipped(t, "secret.csv", "x"),
		"a.zip is an archive within an archive: unpack":         zipped(t, "a.zip", good),
		"a.csv is an archive within an archive: unpack":         zipped(t, "a.csv", good),
		"contains no table":                                     zipped(t, "a.pdf", "%PDF-"),
		"is damaged or incomplete (zip: not a valid zip file):": good[:len(good)/2],
		"more than 1000 files":                                  zipped(t, many...),
		"(.ods): save it as":                                    zipped(t, "META-INF/manifest.xml", ""),
		"(.xls), or a password: save it as":                     "\xd0\xcf\x11\xe0\xa1\xb1",
		"is HTML or XML: open it":                               "<html><table>",
		"is not a list of JSON objects":                         strings.Repeat(`{"a":`, 100_000),
		"is a PDF document":                                     "%PDF-1.7\n",
		"is empty: export it again":                             "",
	} {
		_, err := Open(t.Context(), []string{write(t, "orders", content)}, Options{})
		require.ErrorContains(t, err, want)
	}
}

// TestUnpackedLimit reads small files that unpack to 2 MB. A second pass does not count again.
func TestUnpackedLimit(t *testing.T) {
	value := strings.Repeat("x", 1000)
	text := "note\n" + strings.Repeat(value+"\n", 2000)
	encoder, err := zstd.NewWriter(nil)
	require.NoError(t, err)
	for name, content := range map[string]string{
		"zip": zipped(t, "a.csv", text[:len(text)/2], "b.csv", text[:len(text)/2]), "gzip": gzipped(t, text), "zstd": string(encoder.EncodeAll([]byte(text), nil)),
		"gzip in zip": zipped(t, "a.csv.gz", gzipped(t, text)), "parquet": parquetOf(t, value, 2000), "shared texts": workbookOf(t, value, 2000),
	} {
		t.Run(name, func(t *testing.T) {
			path := write(t, "orders", content)
			table, rows := read(t, Options{MaxUnpacked: 3 << 20}, path)
			require.Equal(t, rows, rowsOf(t, table))
			table, err := Open(t.Context(), []string{path}, Options{MaxUnpacked: 3 << 19})
			if err == nil {
				err = table.Rows(t.Context(), func(*Row) error { return nil })
			}
			require.ErrorIs(t, err, ErrTooLarge)
			require.ErrorContains(t, err, "more than 1.5 MiB")
		})
	}
	_, err = Open(t.Context(), []string{write(t, "a.xlsx", zipped(t, "xl/workbook.xml", text))}, Options{MaxUnpacked: 1 << 20})
	require.ErrorIs(t, err, ErrTooLarge)
}
