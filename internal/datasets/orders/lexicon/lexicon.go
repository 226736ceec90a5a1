// Package lexicon says what the names of columns and the words for states mean, in many languages.
// Its knowledge is in three data files: words.yaml, meanings.yaml and states.yaml.
package lexicon

import (
	"embed"
	"fmt"
	"slices"
	"strings"
	"sync"
	"unicode"

	"go.yaml.in/yaml/v3"
	"golang.org/x/text/unicode/norm"
)

//go:embed *.yaml
var files embed.FS

type meaning struct {
	Names, With []string
}

type lexicon struct {
	// concepts and classes have the keys of words.yaml and states.yaml by word, without gaps.
	concepts, classes map[string][]string
	// stems are the words of classes that may have any ending.
	stems    []string
	meanings map[string]meaning
}

var load = sync.OnceValue(func() *lexicon {
	l := &lexicon{concepts: readWords("words.yaml"), classes: readWords("states.yaml")}
	read("meanings.yaml", &l.meanings)
	for word := range l.classes {
		if strings.HasSuffix(word, "*") {
			l.stems = append(l.stems, word)
		}
	}
	slices.Sort(l.stems)
	return l
})

func read(file string, to any) {
	text, err := files.ReadFile(file)
	if err == nil {
		err = yaml.Unmarshal(text, to)
	}
	if err != nil {
		panic(fmt.Sprintf("%s: %v", file, err))
	}
}

func readWords(file string) map[string][]string {
	var lists map[string]string
	read(file, &lists)
	keys := map[string][]string{}
	for key, list := range lists {
		for entry := range strings.SplitSeq(list, ",") {
			word := strings.ReplaceAll(Normalize(entry), " ", "")
			if strings.HasSuffix(entry, "*") {
				word += "*"
			}
			keys[word] = append(keys[word], key)
		}
	}
	return keys
}

var letters = strings.NewReplacer("ß", "ss", "ł", "l", "Ł", "L", "ø", "o", "Ø", "O", "ı", "i", "æ", "ae", "Æ", "Ae")

// Normalize returns a name in lower case, without accents, and with one blank between words:
// "OrderDate", "order_date" and "Order  date" are equal.
func Normalize(name string) string {
	var b strings.Builder
	lower, blank := false, true
	for _, r := range norm.NFD.String(letters.Replace(name)) {
		switch {
		case unicode.Is(unicode.Mn, r): // an accent
			continue
		case unicode.IsLetter(r) || unicode.IsDigit(r):
			if unicode.IsUpper(r) && lower && !blank {
				b.WriteByte(' ')
			}
			b.WriteRune(unicode.ToLower(r))
			lower, blank = !unicode.IsUpper(r), false
		case !blank:
			b.WriteByte(' ')
			blank = true
		}
	}
	return strings.TrimSpace(b.String())
}

// Name is the name of a column, divided into words.
type Name struct {
	// words has the possible concepts of each known word.
	words [][]string
	// unknown counts the words that are not known, or only in part.
	unknown int
	// field is the name without a first part that names a list or a table, as in line_items.price.
	field *Name
}

var signs = strings.NewReplacer("%", " percent ", "#", " number ", "№", " number ", "€", " eur ", "£", " gbp ")

// maxPhrase is the number of words in the longest phrase.
const maxPhrase = 4

// Parse divides the name of a column into words.
func Parse(column string) Name {
	l, n := load(), Name{}
	words := strings.FieldsFunc(Normalize(signs.Replace(column)), func(r rune) bool { return r == ' ' || unicode.IsDigit(r) })
	for len(words) > 0 {
		length := min(len(words), maxPhrase)
		for length > 1 && l.concepts[strings.Join(words[:length], "")] == nil {
			length--
		}
		word := strings.Join(words[:length], "")
		words = words[length:]
		parts := l.split(word)
		if parts == nil {
			n.unknown++
			parts = l.ends(word)
		}
		for _, part := range parts {
			if concepts := l.concepts[part]; !slices.Equal(concepts, []string{"filler"}) {
				n.words = append(n.words, concepts)
			}
		}
	}
	if at := strings.IndexAny(column, "./"); at > 0 && at < len(column)-2 && column[at+1] != ' ' {
		if table := Parse(column[:at]); table.Has("line", "order") || len(table.words) == 0 {
			field := Parse(column[at+1:])
			n.field = &field
		}
	}
	return n
}

// shortParts are the short words that any compound may have. Others match by chance too often.
var shortParts = []string{"id", "no", "nr", "at", "of", "is", "dt"}

// endings may follow a part of a compound, or make a plural.
var endings = []string{"", "s", "n", "e", "en", "es", "er", "ar", "ow"}

// split divides a word into as few known words as possible. It returns nil if something is left.
func (l *lexicon) split(word string) []string {
	if l.concepts[word] != nil {
		return []string{word}
	}
	best := make([][]string, len(word)+1) // for each beginning of the word
	costs := make([]int, len(word)+1)
	best[0] = []string{}
	for from := range len(word) {
		for to := from + 1; best[from] != nil && to <= len(word); to++ {
			part := word[from:to]
			if l.concepts[part] == nil || len(part) < 3 && !slices.Contains(shortParts, part) && (len(word) < 7 || len(part) == 1 && part != "d" && (part != "n" || from > 0)) {
				continue
			}
			for _, ending := range endings {
				end, cost := to+len(ending), costs[from]+3+len(ending)
				if strings.HasPrefix(word[to:], ending) && (ending == "" || len(part) > 2) && (best[end] == nil || cost < costs[end]) {
					best[end], costs[end] = append(slices.Clone(best[from]), part), cost
				}
			}
		}
	}
	return best[len(word)]
}

// ends returns the long known words with which an unknown word begins or ends.
func (l *lexicon) ends(word string) (parts []string) {
	const minLength = 5
	for n := len(word) - 1; n >= minLength; n-- {
		if l.concepts[word[:n]] != nil {
			parts, word = append(parts, word[:n]), word[n:]
			break
		}
	}
	for from := 0; from+minLength <= len(word); from++ {
		if l.concepts[word[from:]] != nil {
			return append(parts, word[from:])
		}
	}
	return parts
}

// Has reports whether a word of the name may have one of the concepts of words.yaml.
func (n Name) Has(concepts ...string) bool {
	return slices.ContainsFunc(n.words, func(word []string) bool { return overlap(word, concepts) })
}

// Only reports whether all known words of the name may have one of the concepts.
func (n Name) Only(concepts ...string) bool {
	return !slices.ContainsFunc(n.words, func(word []string) bool { return !overlap(word, concepts) })
}

// Unknown reports whether the name has no known word.
func (n Name) Unknown() bool { return len(n.words) == 0 }

// Vague reports whether the name says nothing about its subject: it has no known word, or an
// unknown one beside words such as "order" or "date".
func (n Name) Vague() bool {
	if n.field != nil {
		return n.field.Vague()
	}
	return n.Unknown() || n.unknown > 0 && n.Only("order", "receipt", "transaction", "sale", "flag", "date", "time", "type", "name", "id", "number", "payment")
}

func overlap(a, b []string) bool {
	return slices.ContainsFunc(a, func(s string) bool { return slices.Contains(b, s) })
}

// Score rates how well a name fits a meaning: higher is better, and 0 is not at all.
type Score int

const (
	partial Score = 100
	exact   Score = 200
)

// Exact reports whether all words of the name are known and fit the meaning.
func (s Score) Exact() bool { return s > partial }

// Match rates how well the name fits a meaning of meanings.yaml.
func (n Name) Match(name string) Score {
	m, known := load().meanings[name]
	if !known {
		panic("meanings.yaml has no " + name)
	}
	score := Score(0)
	if n.field != nil {
		score = max(0, n.field.Match(name)-1)
	}
	for i, entry := range m.Names {
		needed := strings.Split(entry, "+")
		if slices.ContainsFunc(needed, func(concept string) bool { return !n.Has(concept) }) || !n.Only(slices.Concat(needed, m.With)...) {
			continue
		}
		if n.unknown > 0 {
			return max(score, partial-Score(2*i))
		}
		return max(score, exact-Score(2*i))
	}
	return score
}

// Is reports whether a value as a whole belongs to one of the classes of states.yaml.
func Is(value string, classes ...string) bool { return Whole(value, classes...) != "" }

// Whole returns the first of some classes of states.yaml that has a value as a whole, or "".
func Whole(value string, classes ...string) string {
	return firstOf(classes, load().find(strings.ReplaceAll(Normalize(value), " ", "")))
}

func firstOf(wanted, found []string) string {
	if i := slices.IndexFunc(wanted, func(class string) bool { return slices.Contains(found, class) }); i >= 0 {
		return wanted[i]
	}
	return ""
}

// find returns the classes of a word.
func (l *lexicon) find(word string) []string {
	found := slices.Clone(l.classes[word])
	for _, stem := range l.stems {
		// An ending is short: "cancellation requested" is not "cancelled".
		if rest, ok := strings.CutPrefix(word, stem[:len(stem)-1]); ok && len(rest) <= 6 {
			found = append(found, l.classes[stem]...)
		}
	}
	return found
}

// inflect returns the classes of a word in any gender and number, perhaps after a prefix for "not".
func (l *lexicon) inflect(word string) []string {
	const minStem, maxNegation = 5, 6
	if found := l.find(word); found != nil {
		return found
	}
	if stem := strings.TrimRight(word, "aeiosy"); len(stem) >= minStem && len(word)-len(stem) <= 3 {
		for _, ending := range []string{"", "o", "e", "a", "y"} {
			if found := l.classes[stem+ending]; overlap(found, states) {
				return found
			}
		}
	}
	for at := 2; at+3 < len(word) && at <= maxNegation; at++ {
		if found := l.classes[word[at:]]; slices.Contains(l.classes[word[:at]], "negation") && overlap(found, []string{"paid", "delivered"}) {
			return []string{negate(firstOf(states, found))}
		}
	}
	return nil
}

func negate(state string) string {
	return map[string]string{"paid": "unpaid", "delivered": "open"}[state]
}

// states are the classes that say something about a row. In a phrase, an earlier one prevails.
var states = []string{
	"partly refunded", "refunded", "refund", "cancelled", "failed", "unpaid", "waiting", "skip", "view", "cart_add", "cart_remove", "paid", "delivered", "sale", "open",
}

// State returns the class of states.yaml that says what a value means for its row, such as paid or
// cancelled. It returns "" if a word of the value is unknown, or if its words contradict each
// other.
func State(value string) string {
	l, words := load(), strings.Fields(Normalize(value))
	if state := firstOf(states, l.find(strings.Join(words, ""))); state != "" {
		return state
	}
	var found []string
	for len(words) > 0 && (found == nil || !slices.Contains(l.classes[words[0]], "by")) {
		n := min(len(words), maxPhrase)
		for n > 1 && l.classes[strings.Join(words[:n], "")] == nil {
			n--
		}
		classes := l.inflect(strings.Join(words[:n], ""))
		if classes == nil {
			return ""
		}
		// "Payment" alone is a sale, but in a phrase it is the subject.
		found, words = append(found, firstOf(slices.Concat([]string{"filler", "negation", "partly", "payment", "delivery"}, states), classes)), words[n:]
	}
	has := func(classes ...string) bool { return overlap(found, classes) }
	switch state := firstOf(states, found); {
	case has(""):
		return ""
	case has("negation"):
		if state = negate(state); state == "open" && has("payment") { // "payment not received"
			return "unpaid"
		}
		return state
	case has("partly"):
		return map[string]string{"refunded": "partly refunded", "refund": "partly refunded", "delivered": "sale"}[state]
	case has("refunded", "refund", "cancelled") && has("waiting", "failed", "open"), has("delivery") && has("failed", "cancelled"):
		return ""
	case has("waiting") && has("payment"), state == "open" && has("payment"):
		return "unpaid"
	case has("waiting") && has("delivery"):
		return "sale"
	case has("payment") && (state == "delivered" || state == "sale"):
		return "paid"
	default:
		return state
	}
}
