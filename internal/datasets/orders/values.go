package orders

import (
	"bytes"
	"strings"

	"footfall/messages"
)

// trim returns a value without blanks, and nothing for "(not set)", which Google Analytics writes
// for a missing value.
func trim(b []byte) []byte {
	if isPlain(b) {
		return b
	}
	if b = bytes.TrimSpace(b); string(b) == "(not set)" {
		return nil
	}
	return b
}

// isPlain reports whether a value begins and ends with an ASCII letter, a digit or the like, as most
// do. It then has neither blanks nor quotes nor parentheses around it.
func isPlain(b []byte) bool { return len(b) > 0 && b[0]-'0' <= 'z'-'0' && b[len(b)-1]-'0' <= 'z'-'0' }

// parseID returns an ID without the traces of spreadsheets: blanks, the apostrophe that makes a
// number text, and the decimals that pandas gives to numbers with gaps.
func parseID(b []byte) []byte {
	if !isPlain(b) {
		b = bytes.TrimPrefix(trim(b), []byte("'"))
	}
	return messages.TrimFloatSuffix(b)
}

// normalizeID is [messages.NormalizeID] for bytes.
func normalizeID(id []byte) []byte {
	if normal := messages.NormalizeID(stringOf(id)); normal != stringOf(id) {
		return []byte(normal)
	}
	return id
}

// isRounded reports whether a spreadsheet has shown a long number as 1.23E+12. Different numbers
// look the same then.
func isRounded(id []byte) bool {
	end := len(id) - len("E+12")
	if end < 1 || id[end+1] != '+' || id[end]|0x20 != 'e' || !onlyDigits(id[end+2:]) {
		return false
	}
	return onlyDigits(id[:1]) && (end == 1 || end > 2 && (id[1] == '.' || id[1] == ',') && onlyDigits(id[2:end]))
}

func onlyDigits(b []byte) bool {
	for _, c := range b {
		if c-'0' > 9 {
			return false
		}
	}
	return true
}

// missingIDs are the texts that stand for a missing ID, in lower case.
var missingIDs = messages.DefaultRules().GetMissingIds()

func isMissing(id []byte) bool {
	if len(id) == 0 {
		return true
	}
	if len(id) > len("undefined") || id[0]-'0' <= 9 || id[len(id)-1]-'0' <= 9 {
		return false
	}
	for _, text := range missingIDs {
		if len(id) == len(text) && strings.EqualFold(stringOf(id), text) {
			return true
		}
	}
	return false
}

// isBlankAmount reports whether a text stands for a missing amount, such as "-" or "N/A".
func isBlankAmount(text []byte) bool {
	return len(bytes.Trim(text, "-–—$€£ ")) == 0 || isMissing(text)
}
