package tables

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/valyala/fastjson"
)

// objects finds JSON objects in text and keeps the last one.
type objects struct {
	// lines is set if each object is on its own line, so that a malformed one does not affect the
	// others.
	lines bool
	// positions maps each name to its index in a row's fields.
	positions map[string]int
	// list is the name of the list whose objects have a row each.
	list   string
	parser fastjson.Parser
	last   *fastjson.Object
	name   []byte // buffer for names
}

// separators may occur between the objects of an array.
const separators = " \t\r\n,[]"

func (o *objects) next(b *batch, text []byte, last bool) (size int, rowErr RowError) {
	o.last = nil
	if o.lines {
		size = bytes.IndexByte(text, '\n') + 1
	} else {
		from := bytes.IndexByte(text, '{')
		switch {
		case from < 0 && last:
			from = len(text)
			fallthrough
		case from > 0:
			if len(bytes.Trim(text[:from], separators)) > 0 {
				rowErr = NotJSON
			}
			return from, rowErr
		case from == 0:
			size = objectSize(text)
		}
	}
	if size == 0 {
		if !last {
			return 0, ""
		}
		if size = len(text); !o.lines {
			size = cmp.Or(bytes.IndexByte(text, '\n')+1, len(text))
		}
	}
	row := bytes.TrimSpace(text[:size])
	if len(row) == 0 {
		return size, ""
	}
	if !utf8.Valid(row) {
		row = b.windows1252(row)
	}
	v, err := o.parser.ParseBytes(row)
	if err == nil {
		o.last, err = v.Object()
	}
	if err != nil {
		return size, NotJSON
	}
	return size, ""
}

// objectSize returns the size of the object at the beginning of text, with the rest of its line if
// nothing else is there; 0 if the object does not end in text.
func objectSize(text []byte) int {
	depth, quoted := 0, false
	for i := 0; i < len(text); i++ {
		switch c := text[i]; {
		case quoted && c == '\\':
			i++
		case c == '"':
			quoted = !quoted
		case quoted:
		case c == '{':
			depth++
		case c == '}':
			if depth--; depth == 0 {
				return i + 1
			}
		}
	}
	return 0
}

func (o *objects) put(b *batch, fields [][]byte, _ bool) {
	if o.last == nil {
		return
	}
	set := func(fields [][]byte, name []byte, v *fastjson.Value) {
		position, known := o.positions[string(name)]
		if !known {
			return
		}
		from := len(b.extra)
		b.extra = appendJSON(b.extra, v)
		if len(b.extra) > from {
			fields[position] = b.extra[from:len(b.extra):len(b.extra)]
		}
	}
	var parts []*fastjson.Value
	visit(o.last, o.name[:0], func(name []byte, v *fastjson.Value) {
		if o.name = name; o.list != "" && string(name) == o.list {
			parts = v.GetArray()
			return
		}
		set(fields, name, v)
	})
	first := len(b.rows) - 1
	b.addParts(first, len(parts), fields)
	for i, part := range parts {
		visitValue(part, append(o.name[:0], o.list...), func(name []byte, v *fastjson.Value) { set(b.rows[first+i].Fields, name, v) })
	}
}

// detectJSON finds the columns of NDJSON, an array of objects, or objects that follow each other.
func (f *File) detectJSON(text []byte, whole bool) error {
	line, _, _ := bytes.Cut(bytes.TrimSpace(text), []byte{'\n'})
	_, err := fastjson.ParseBytes(line) // unlike ValidateBytes, it limits the depth
	f.lines = line[0] == '{' && err == nil
	f.named = true
	var rows [][]string
	o := objects{lines: f.lines}
	known := map[string]bool{}
	lists := map[string][]string{} // the columns of each list
	for len(text) > 0 {
		size, _ := o.next(&batch{}, text, whole)
		if size == 0 {
			break
		}
		text = text[size:]
		if o.last == nil {
			continue
		}
		var row []string
		nested := 0
		add := func(to *[]string) func(name []byte, v *fastjson.Value) {
			return func(name []byte, v *fastjson.Value) {
				if !known[string(name)] {
					known[string(name)] = true
					*to = append(*to, string(name))
				}
				if bytes.IndexByte(name, '.') >= 0 {
					nested++
				}
				row = append(row, string(appendJSON(nil, v)))
			}
		}
		visit(o.last, nil, func(name []byte, v *fastjson.Value) {
			add(&f.Columns)(name, v)
			list := string(name)
			for _, part := range v.GetArray() {
				if part.Type() == fastjson.TypeObject {
					columns := lists[list]
					visitValue(part, []byte(list), add(&columns))
					lists[list] = columns
				}
			}
		})
		if len(rows) == 0 && nested > 0 && nested == len(row) && strings.HasSuffix(f.Columns[0], ".0") {
			return errColumnwise
		}
		rows = append(rows, row)
	}
	if len(f.Columns) == 0 {
		if !whole {
			return errColumnwise
		}
		return errors.New("is JSON, but no list of objects: write one object per order line")
	}
	f.chooseLines(lists)
	f.DecimalComma = decimalComma(rows)
	return nil
}

// chooseLines takes the list with the most columns as the line items: an order's products have more
// fields than its taxes.
func (f *File) chooseLines(lists map[string][]string) {
	for i, column := range f.Columns {
		if len(lists[column]) > len(lists[f.Lines]) {
			f.Lines = f.Columns[i]
		}
	}
	if i := slices.Index(f.Columns, f.Lines); i >= 0 {
		f.Columns = slices.Replace(f.Columns, i, i+1, lists[f.Lines]...)
	}
}

var errColumnwise = errors.New(`is not a list of JSON objects: with pandas, write it by to_json(FILE, orient="records", lines=True)`)

// visit calls each for every value of an object. name is the prefix of the names: "customer." for
// the value "customer.id". The names are valid until each returns.
func visit(o *fastjson.Object, name []byte, each func(name []byte, v *fastjson.Value)) {
	o.Visit(func(key []byte, v *fastjson.Value) { visitValue(v, append(name, key...), each) })
}

func visitValue(v *fastjson.Value, name []byte, each func(name []byte, v *fastjson.Value)) {
	switch v.Type() {
	case fastjson.TypeObject:
		visit(v.GetObject(), append(name, '.'), each)
		return
	case fastjson.TypeArray:
		list := v.GetArray()
		if len(list) == 0 {
			return
		}
		if !list[0].Exists("value") || list[0].GetStringBytes("key") == nil {
			break
		}
		for _, pair := range list {
			if value := pair.Get("value"); value != nil {
				visitValue(value, append(append(name, '.'), pair.GetStringBytes("key")...), each)
			}
		}
		return
	default:
	}
	each(name, v)
}

// appendJSON appends strings without quotes and escapes, nothing for null, and all else as it is in
// the file.
func appendJSON(b []byte, v *fastjson.Value) []byte {
	switch v.Type() {
	case fastjson.TypeNull:
		return b
	case fastjson.TypeString:
		return append(b, v.GetStringBytes()...)
	default:
		return v.MarshalTo(b)
	}
}
