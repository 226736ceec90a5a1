package recommend

import "strconv"

// describePurchases says on how many days something was bought, and how many days ago the last was.
func describePurchases(days int, age int32) string {
	if days == 1 {
		return "bought once, " + formatAge(age)
	}
	return "bought on " + strconv.Itoa(days) + " days, last " + formatAge(age)
}

func formatAge(days int32) string {
	switch days {
	case 0:
		return "today"
	case 1:
		return "yesterday"
	default:
		return strconv.Itoa(int(days)) + " days ago"
	}
}

// countShoppingDays returns "1 shopping day" or "2 shopping days".
func countShoppingDays(n int) string {
	if n == 1 {
		return "1 shopping day"
	}
	return strconv.Itoa(n) + " shopping days"
}
