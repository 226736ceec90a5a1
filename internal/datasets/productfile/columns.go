package productfile

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"footfall/internal/datasets/orders"
	"footfall/internal/datasets/orders/lexicon"
	"footfall/internal/datasets/tables"
)

// The fields of a product.
const (
	fieldID = iota
	fieldName
	fieldDepartment
	fieldCategory
	fieldBrand
	fieldExclude
	fieldCount
)

// Roles are the names of a product's fields in a mapping.
var Roles = [fieldCount]string{"product", "product_name", "department", "category", "brand", "exclude_from_recommendations"}

// commonNames has the usual names of each field's column, best first: see [lexicon.Normalize].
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

// finder finds the columns of a file by their normalized names.
type finder []string

func (columns finder) find(names ...string) string {
	for _, name := range names {
		if i := slices.IndexFunc(columns, func(c string) bool { return lexicon.Normalize(c) == name }); i >= 0 {
			return columns[i]
		}
	}
	return ""
}

func (columns finder) isShopify() bool {
	return columns.find("handle", "url handle") != "" && columns.find("option1 value") != ""
}

func (columns finder) isWooCommerce() bool {
	return columns.find("id") != "" && columns.find(parentNames...) != "" && columns.find("type", "typ") != ""
}

var parentNames = []string{"parent", "ubergeordnetes produkt"}

// IsShopExport reports whether a table is the product export of Shopify or WooCommerce, in which the
// row of a variant lacks the values of its product.
func IsShopExport(t *tables.Table) bool {
	return finder(t.Columns).isShopify() || finder(t.Columns).isWooCommerce()
}

// Propose derives the mapping of a table of products from the names of its columns.
func Propose(t *tables.Table) *orders.Mapping {
	m := &orders.Mapping{Kind: orders.ProductsKind}
	add := func(field int, column string) {
		names := m.Columns.Of(Roles[field])
		if i := slices.IndexFunc(t.Columns, func(c string) bool { return strings.EqualFold(c, column) }); i >= 0 && !slices.Contains(*names, t.Columns[i]) {
			*names = append(*names, t.Columns[i])
		}
	}
	for _, f := range t.Main() {
		columns := finder(f.Columns)
		if columns.isShopify() {
			add(fieldCategory, columns.find("type")) // the shop's own word comes first
		}
		var found [fieldCount]string
		for field, names := range commonNames {
			found[field] = columns.find(names...)
		}
		for field := range fieldExclude {
			best := lexicon.Score(0)
			for _, column := range columns {
				if fit := lexicon.Parse(column).Match(strings.ReplaceAll(Roles[field], "_", " ")); fit.Exact() && fit > best && (found[field] == "" || best > 0) && !slices.Contains(found[:], column) {
					found[field], best = column, fit
				}
			}
		}
		found[fieldID] = cmp.Or(found[fieldID], found[fieldName]) // as in files of orders
		for field, column := range found {
			add(field, column)
		}
	}
	return m
}

// layout has the indexes of a file's columns in a row; -1 means that the file has none.
type layout struct {
	path string
	// fields has the columns of each field. The first with a value counts.
	fields [fieldCount][]int
	// shopify and wooCommerce mark the exports of these shops: see [IsShopExport].
	shopify, wooCommerce bool
	// handle and options belong to Shopify; postID and parent to WooCommerce.
	handle, postID, parent int
	options                [3]int
	// lists marks the fields whose column has several values, separated by commas.
	lists [fieldCount]bool
}

// findLayout finds the columns of one of the table's main files.
func (s Source) findLayout(f *tables.File) (*layout, error) {
	t, columns := s.Table, finder(f.Columns)
	index := func(column string) int {
		return slices.IndexFunc(t.Columns, func(c string) bool { return strings.EqualFold(c, column) })
	}
	l := &layout{
		path: f.Label(), handle: index(columns.find("handle", "url handle")), postID: index(columns.find("id")), parent: index(columns.find(parentNames...)),
	}
	if len(t.Main()) == len(t.Files) { // a join may rename these columns
		l.shopify, l.wooCommerce = columns.isShopify(), columns.isWooCommerce()
	}
	for i := range l.options {
		l.options[i] = index(columns.find(fmt.Sprintf("option%d value", i+1)))
	}
	for field, role := range Roles {
		for _, column := range *s.Mapping.Columns.Of(role) {
			if t.FileHas(f, column) {
				l.fields[field] = append(l.fields[field], index(column))
				l.lists[field] = l.lists[field] || l.wooCommerce || column == columns.find("categories") || column == columns.find("brands")
			}
		}
	}
	if s.Mapping.Kind != orders.ProductsKind && slices.Equal(l.fields[fieldDepartment], l.fields[fieldCategory]) {
		l.fields[fieldDepartment] = nil // the category stands in for the department of line items
	}
	if len(l.fields[fieldID]) == 0 {
		return nil, fmt.Errorf("no column of %s identifies a product; name it in a mapping as columns.product. The columns are %s", f.Label(), strings.Join(f.Columns, ", "))
	}
	return l, nil
}
