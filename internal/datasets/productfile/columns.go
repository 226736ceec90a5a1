package productfile

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/tables"
)

// The fields of a product, as the API names them.
const (
	fieldID = iota
	fieldName
	fieldDepartment
	fieldCategory
	fieldBrand
	fieldExclude
	fieldCount
)

// Fields are the names of a product's fields.
var Fields = [fieldCount]string{"product_id", "name", "department", "category", "brand", "exclude_from_recommendations"}

// commonNames has the usual names of each field's column, best first: see [orders.Normalize].
var commonNames = [fieldCount][]string{
	fieldID: {
		"sku", "variant sku", "product id", "product code", "product sku", "product number", "stock code", "item id", "item code", "item sku", "item number",
		"article number", "article no", "article id", "artikelnummer", "artikelnr", "artikel nr", "produktnummer", "reference", "ref", "code article", "ugs",
		"referencia", "codice articolo", "codice prodotto", "kod produktu", "indeks", "id", "code", "ean", "gtin", "upc", "barcode",
	},
	fieldName: {
		"product name", "item name", "article name", "name", "product title", "title", "product", "item", "article", "description",
		"produktname", "artikelname", "artikelbezeichnung", "bezeichnung", "titel", "artikel", "produkt", "nom", "nom du produit", "designation", "libelle", "produit",
		"nombre", "producto", "nome", "prodotto", "produto", "naam", "productnaam", "artikelnaam", "nazwa", "namn",
	},
	fieldDepartment: {"department", "department name", "abteilung", "rayon", "departamento", "reparto", "afdeling", "dzial", "avdelning"},
	fieldCategory: {
		"category", "product category", "category name", "item category", "categories", "product type", "product group",
		"kategorie", "kategorien", "produktkategorie", "warengruppe", "produktgruppe", "categorie", "categorieen", "famille", "categoria", "categorias",
		"familia", "productgroep", "kategoria", "kategori", "kategorier",
	},
	fieldBrand: {
		"brand", "brands", "brand name", "product brand", "manufacturer", "vendor", "marke", "marken", "hersteller", "marque", "marques", "fabricant",
		"marca", "marcas", "fabricante", "merk", "merken", "marka", "producent", "varumarke",
	},
	fieldExclude: {"exclude from recommendations", "leave out of recommendations", "exclude"},
}

// layout has the indexes of a file's columns in a row; -1 means that the file has none.
type layout struct {
	fields [fieldCount]int
	// shopify and wooCommerce mark the exports of these shops, in which the row of a variant lacks
	// the values of its product.
	shopify, wooCommerce bool
	// handle, options and taxonomy belong to Shopify; postID and parent to WooCommerce.
	handle, taxonomy, postID, parent int
	options                          [3]int
	// lists marks the fields whose column has several values, separated by commas.
	lists [fieldCount]bool
}

// Recognize reports whether the names of a file's columns say that it has products.
func Recognize(f *tables.File) bool {
	l, err := findLayout(f, f.Columns, nil)
	return err == nil && !orders.Recognize(f) && l.found() > 1
}

// found returns the number of different columns that the fields have.
func (l *layout) found() int {
	columns := map[int]bool{}
	for _, i := range l.fields {
		columns[i] = true
	}
	delete(columns, -1)
	return len(columns)
}

// findLayout finds a file's columns in the rows of its table. chosen has the user's columns
// by field; "" leaves a field out.
func findLayout(f *tables.File, columns []string, chosen map[string]string) (*layout, error) {
	find := func(names ...string) int {
		for _, name := range names {
			if i := slices.IndexFunc(f.Columns, func(c string) bool { return orders.Normalize(c) == name }); i >= 0 {
				return slices.IndexFunc(columns, func(c string) bool { return strings.EqualFold(c, f.Columns[i]) })
			}
		}
		return -1
	}
	l := &layout{handle: find("handle", "url handle"), taxonomy: -1, postID: find("id"), parent: find("parent", "ubergeordnetes produkt")}
	for field, names := range commonNames {
		l.fields[field] = find(names...)
	}
	for i := range l.options {
		l.options[i] = find(fmt.Sprintf("option%d value", i+1))
	}
	l.shopify, l.wooCommerce = l.handle >= 0 && l.options[0] >= 0, l.postID >= 0 && l.parent >= 0 && find("type", "typ") >= 0
	if _, ok := chosen[Fields[fieldCategory]]; !ok && l.shopify && find("type") >= 0 {
		l.fields[fieldCategory], l.taxonomy = find("type"), l.fields[fieldCategory] // the shop's own word comes first
	}
	for _, name := range slices.Sorted(maps.Keys(chosen)) {
		field, column := slices.Index(Fields[:], name), chosen[name]
		if field < 0 {
			return nil, fmt.Errorf("a product has no field %q; choose one of %s", name, strings.Join(Fields[:], ", "))
		}
		if l.fields[field] = -1; column == "" {
			continue
		}
		if l.fields[field] = find(orders.Normalize(column)); l.fields[field] < 0 {
			return nil, fmt.Errorf("%s has no column %q; it has %s", f.Path, column, strings.Join(f.Columns, ", "))
		}
	}
	if l.fields[fieldID] < 0 { // as in files of orders
		l.fields[fieldID] = l.fields[fieldName]
	}
	if l.fields[fieldID] < 0 {
		return nil, fmt.Errorf("%s has no column with a usual name for the ID of a product, such as SKU; it has %s", f.Path, strings.Join(f.Columns, ", "))
	}
	for _, field := range []int{fieldCategory, fieldBrand} {
		l.lists[field] = l.fields[field] >= 0 && (l.wooCommerce || l.fields[field] == find("categories", "brands"))
	}
	return l, nil
}
