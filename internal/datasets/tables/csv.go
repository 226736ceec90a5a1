package tables

import "bytes"

// splitter splits CSV text into rows. Unlike encoding/csv it tolerates malformed text: a bad row
// does not affect other rows, and an unmatched quote, as in `"27 monitor`, is an ordinary
// character.
type splitter struct {
	delimiter byte
	// width is the number of fields that a row must have; 0: any.
	width int
	// positions maps each cell to its index in a row's fields.
	positions []int
	// cells are the fields of the last row. They point into the text or, where they differ from it,
	// into the batch.
	cells [][]byte
}

// next splits the first row of text into s.cells. It returns the row's size with the line end, or 0
// if the row does not end in text. last is set if no more text follows.
func (s *splitter) next(b *batch, text []byte, last bool) (size int, rowErr RowError) {
	end := bytes.IndexByte(text, '\n')
	size = end + 1
	if end < 0 {
		if !last {
			return 0, ""
		}
		end, size = len(text), len(text)
	}
	line := text[:end]
	if end > 0 && line[end-1] == '\r' {
		line = line[:end-1]
	}
	if bytes.IndexByte(line, '"') < 0 {
		s.splitPlain(line)
		return size, s.checkWidth()
	}
	n, strict := s.splitQuoted(b, text, last)
	if n == 0 && !last {
		return 0, ""
	}
	if n > 0 {
		if rowErr = s.checkWidth(); rowErr == "" || strict && n <= size {
			return n, rowErr
		}
	}
	// The quotes contradict each other. Either they are ordinary characters, or the row is
	// malformed.
	s.splitPlain(line)
	if s.width == 0 || s.checkWidth() != "" {
		return size, OpenQuote
	}
	return size, ""
}

func (s *splitter) checkWidth() RowError {
	switch n := len(s.cells); {
	case s.width == 0 || n == s.width:
		return ""
	case n < s.width:
		return TooFewFields
	}
	for _, c := range s.cells[s.width:] {
		if len(c) > 0 {
			return TooManyFields
		}
	}
	s.cells = s.cells[:s.width]
	return ""
}

// splitPlain splits a line in which quotes have no meaning.
func (s *splitter) splitPlain(line []byte) {
	cells := s.cells[:0]
	for {
		i := bytes.IndexByte(line, s.delimiter)
		if i < 0 {
			s.cells = append(cells, line)
			return
		}
		cells, line = append(cells, line[:i]), line[i+1:]
	}
}

// splitQuoted splits a row with quoted fields, which may contain delimiters and line ends. It
// returns its size: 0 if it does not end in text, negative if a quote closes a field of a later
// row. strict reports whether quotes inside fields are properly doubled.
func (s *splitter) splitQuoted(b *batch, text []byte, last bool) (size int, strict bool) {
	s.cells = s.cells[:0]
	strict = true
	at := 0
	for {
		if at == len(text) || text[at] != '"' {
			end := at
			for end < len(text) && text[end] != s.delimiter && text[end] != '\n' {
				end++
			}
			if end == len(text) && !last {
				return 0, false
			}
			cell := text[at:end]
			if end < len(text) && text[end] == s.delimiter {
				s.cells = append(s.cells, cell)
				at = end + 1
				continue
			}
			s.cells = append(s.cells, bytes.TrimSuffix(cell, []byte{'\r'}))
			return min(end+1, len(text)), strict
		}
		end, doubled, stray := at+1, false, false
		for {
			i := bytes.IndexByte(text[end:], '"')
			if i < 0 {
				return 0, false
			}
			end += i + 1 // after the quote
			rest := text[end:]
			if len(rest) < 2 && !last {
				return 0, false
			}
			closes := len(rest) == 0 || rest[0] == s.delimiter || rest[0] == '\n' || rest[0] == '\r' && (len(rest) == 1 || rest[1] == '\n')
			if !closes && rest[0] == '"' {
				end++
				doubled = true
				continue
			}
			stray = stray || !closes
			if stray && bytes.IndexByte(text[at:end], '\n') >= 0 {
				return -1, false
			}
			if closes {
				break
			}
		}
		strict = strict && !stray
		cell := text[at+1 : end-1]
		if doubled {
			from := len(b.extra)
			for {
				i := bytes.Index(cell, []byte(`""`))
				if i < 0 {
					break
				}
				b.extra = append(b.extra, cell[:i+1]...)
				cell = cell[i+2:]
			}
			b.extra = append(b.extra, cell...)
			cell = b.extra[from:len(b.extra):len(b.extra)]
		}
		s.cells = append(s.cells, cell)
		if end < len(text) && text[end] == s.delimiter {
			at = end + 1
			continue
		}
		if i := bytes.IndexByte(text[end:], '\n'); i >= 0 {
			return end + i + 1, strict
		}
		return len(text), strict
	}
}

// put writes the cells into the fields of a row. valid is false if the row is not UTF-8.
func (s *splitter) put(b *batch, fields [][]byte, valid bool) {
	for i, c := range s.cells {
		if len(c) == 0 {
			continue
		}
		if !valid {
			c = b.windows1252(c)
		}
		fields[s.positions[i]] = c
	}
}
