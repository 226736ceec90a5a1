// Package layouttest tests the importer with one known shop in many random layouts.
//
// A layout is a way to export the shop: a language, a set of columns, and formats. The test
// proposes a mapping for each file, converts it, and compares every customer's orders with the
// truth. No layout may be read wrongly without a question, and 85% must need no question.
//
//	go test ./internal/datasets/orders/layouttest -v -layouts 500            # the committed seeds
//	go test ./internal/datasets/orders/layouttest -v -layouts 500 -seed 9000 # other seeds
//	go test ./internal/datasets/orders/layouttest -v -layouts 1 -seed 17 -keep DIR
//
// The words in testdata are independent of the importer's word lists. Do not copy between them: the
// test would no longer say how the importer does on files that it has not seen.
package layouttest
