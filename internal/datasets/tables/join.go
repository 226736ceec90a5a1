package tables

// Join says that each row gets the columns of one row of another table, as a line item gets those
// of its order.
type Join struct {
	// Table is the name of the other table: its file's without the extension, or its sheet's.
	Table string `yaml:"table" json:"table"`
	// Key is the column that identifies a row of that table.
	Key string `yaml:"key" json:"key"`
	// From is the column that has such keys, in the first table or in one that is joined earlier.
	From string `yaml:"from" json:"from"`
}
