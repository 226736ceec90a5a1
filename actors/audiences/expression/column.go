package expression

import (
	"cmp"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"footfall/messages"
)

// ColumnType says how to read the cells of a column.
type ColumnType string

// The types of columns. A share is from 0 to 1, a date is ISO 8601, and a time RFC 3339.
const (
	TextColumn    ColumnType = "text"
	NumberColumn  ColumnType = "number"
	MoneyColumn   ColumnType = "money"
	ShareColumn   ColumnType = "share"
	DaysColumn    ColumnType = "days"
	DateColumn    ColumnType = "date"
	TimeColumn    ColumnType = "time"
	BooleanColumn ColumnType = "boolean"
)

// listTexts are the texts that only lists have. "" is a missing value.
var listTexts = map[string]func(*Facts) string{
	"email": emailOf,
	"name": func(f *Facts) string {
		rec := f.source.Record
		return cmp.Or(rec.Attribute("name"), strings.TrimSpace(rec.Attribute("first_name")+" "+rec.Attribute("last_name")))
	},
	"audiences": func(f *Facts) string {
		return strings.Join(slices.Sorted(slices.Values(f.audiences)), " ")
	},
	"also_known_as": func(f *Facts) string {
		visible, record := f.IDs()
		ids := append(f.source.Record.Aliases(), record)
		return strings.Join(slices.DeleteFunc(ids, func(id string) bool { return id == visible }), " ")
	},
}

const lastPurchaseColumn = "last_purchase"

func emailOf(f *Facts) string {
	visible, record := f.IDs()
	return Email(f.source.Record.Attribute("email"), append([]string{visible, record}, f.source.Record.Aliases()...))
}

// Email returns a customer's e-mail address: the attribute email, or else the first ID that is an
// address. It returns "" if there is none. ids begins with the current ID. If that is an address,
// it replaces an attribute that is another ID, which the customer has given up.
func Email(attribute string, ids []string) string {
	first := slices.IndexFunc(ids, func(id string) bool {
		return strings.Contains(id, "@") && !strings.HasPrefix(id, messages.GuestPrefix)
	})
	isAttribute := func(id string) bool { return strings.EqualFold(id, strings.TrimSpace(attribute)) }
	if first >= 0 && attribute == "" || first == 0 && slices.IndexFunc(ids, isAttribute) > 0 {
		return ids[first]
	}
	return attribute
}

var (
	plainName = regexp.MustCompile(`^[\pL_][\pL\pN_]*$`)
	// plainAttribute also matches keys that CEL would not read as one name, such as first-name.
	plainAttribute = regexp.MustCompile(`^attributes\.([\pL\pN_-]+(?: [\pL\pN_-]+)*)$`)
)

// Column compiles a column of a list: an expression of any type, or one of the names email, name,
// last_purchase, audiences and also_known_as. models and errors are as for [Condition].
func Column(source string, models []string) (*Expression, error) {
	if get := listTexts[source]; get != nil {
		root := &node{typ: text, text: func(f *Facts) (string, bool) { s := get(f); return s, s != "" }}
		return &Expression{text: source, root: root, needs: Audiences, columnType: TextColumn}, nil
	}
	if source == lastPurchaseColumn {
		root := &node{typ: number, number: func(f *Facts) float64 {
			if f.latest[0] == 0 {
				return math.NaN()
			}
			return float64(f.latest[0])
		}}
		return &Expression{text: source, root: root, needs: needLifetime, columnType: TimeColumn}, nil
	}
	if m := plainAttribute.FindStringSubmatch(source); m != nil {
		source = AttributeColumn(m[1])
	}
	c, err := compile(source, models)
	if err != nil {
		return nil, err
	}
	c.columnType = c.root.columnType()
	return &c.Expression, nil
}

// AttributeColumn returns the column of an attribute with any name.
func AttributeColumn(name string) string { return fmt.Sprintf("attributes[%q]", name) }

// IsFreeName reports whether a column is a plain name that only a model or an attribute can have.
// A misspelt variable is none.
func IsFreeName(column string) bool {
	return plainName.MatchString(column) && listTexts[column] == nil && column != lastPurchaseColumn && !mistyped(column)
}

// estimatedMoney are the variables whose amounts are rounded to two decimals.
var estimatedMoney = []int{moneyAtStake, expectedSpend, usualBasket}

func (n *node) columnType() ColumnType {
	switch {
	case n.typ == truth:
		return BooleanColumn
	case n.date:
		return DateColumn
	case n.typ == text:
		return TextColumn
	case n.typ == duration || slices.Contains([]string{"recency_days", "usual_gap", "gap_before_last"}, n.name):
		return DaysColumn
	case slices.Contains([]int{spend28, spend84, spend, discount, firstDaySpend, lastBasket, held}, n.index),
		slices.Contains(estimatedMoney, n.index), strings.HasSuffix(n.name, ".spend()"):
		return MoneyColumn
	case n.index >= 0 && n.span.to == 1 && !n.whole:
		return ShareColumn
	default:
		return NumberColumn
	}
}

// ColumnType returns the type of the result of [Column].
func (e *Expression) ColumnType() ColumnType { return e.columnType }

// IsNumber reports whether the expression has a [Expression.Value].
func (e *Expression) IsNumber() bool { return e.root.typ == number || e.root.typ == duration }

// Cell returns the value of a column as text; "" if it is missing or infinite. The text is valid as
// long as the facts are.
func (e *Expression) Cell(f *Facts) string {
	if e.root.typ == text {
		if s, ok := e.root.text(f); ok {
			return s
		}
		return ""
	}
	if e.root.typ == truth {
		if a := e.root.is(f); a != missing {
			return strconv.FormatBool(a == yes)
		}
		return ""
	}
	switch v, ok := e.Value(f); {
	case !ok || math.IsInf(v, 0):
		return ""
	case e.columnType == TimeColumn:
		return time.UnixMilli(int64(v)).UTC().Format(time.RFC3339)
	case e.columnType == MoneyColumn && slices.Contains(estimatedMoney, e.root.index):
		return strconv.FormatFloat(v, 'f', 2, 64)
	case e.columnType == MoneyColumn:
		return messages.FormatMoney(int64(math.Round(v * messages.MoneyScale)))
	default:
		return strconv.FormatFloat(math.Round(v*1e4)/1e4, 'f', -1, 64)
	}
}
