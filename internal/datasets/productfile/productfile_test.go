package productfile

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"footfall/behavior/catalogue"
	"footfall/internal/datasets/tables"
)

func open(t *testing.T, bodies ...string) *tables.Table {
	t.Helper()
	var paths []string
	for _, body := range bodies {
		paths = append(paths, filepath.Join(t.TempDir(), "p.csv"))
		require.NoError(t, os.WriteFile(paths[len(paths)-1], []byte(body), 0o600))
	}
	table, err := tables.Open(t.Context(), paths, tables.Options{})
	require.NoError(t, err)
	return table
}

func TestRead(t *testing.T) {
	for name, tt := range map[string]struct {
		file          string
		want, skipped []string
	}{
		"plain": {
			`product_id,name,department,category,brand,exclude_from_recommendations
17.0,"Ground
coffee",Grocery,Drinks > Coffee,"Smith, Jones",
bag,Carrier bag,,,,YES
17,Ground coffee,Grocery,Coffee,"Smith, Jones",no
bag,Another bag,,,,
,No ID,,,,
9.2E+11,Rounded,,,,
x,Unsure,,,,perhaps
y,Long,,,` + strings.Repeat("b", 129) + `,
z,Long,,,` + strings.Repeat("b", 130) + `,
`,
			[]string{"17|Ground coffee|Grocery|Coffee|Smith, Jones|false", "bag|Carrier bag||||true"},
			[]string{
				"1 from line 6: an earlier row", "1 from line 7: product_id is required", "1 from line 8: product_id was rounded",
				"1 from line 9: exclude_from_recommendations is neither", "2 from line 10: brand has too many bytes, more than 128",
			},
		},
		"German":     {"Artikelnr;Bezeichnung;Warengruppe;Hersteller;Preis\n0042;Kaffee;Getränke;Röster;4,99\n", []string{"0042|Kaffee||Getränke|Röster|false"}, nil},
		"only names": {"Product,Category\nMug,Kitchen\n", []string{"Mug|Mug||Kitchen||false"}, nil},
		"Shopify": {
			`Handle,Title,Body (HTML),Vendor,Product Category,Type,Option1 Name,Option1 Value,Option2 Name,Option2 Value,Variant SKU,Variant Price,Variant Barcode,Image Src
shirt,Shirt,<p>Soft</p>,Acme,Apparel > Clothing > Tops,Shirts,Size,M,Colour,Blue,'0101,20.00,'123,a.jpg
shirt,,,,,,,L,,Blue,,20.00,,
shirt,,,,,,,,,,,,,b.jpg
mug,Mug,,Acme,Home > Mugs,,Title,Default Title,,,MUG,8.00,,
`,
			[]string{"0101|Shirt - M / Blue||Shirts|Acme|false", "Shirt - L / Blue|Shirt - L / Blue||Shirts|Acme|false", "MUG|Mug||Mugs|Acme|false"},
			nil,
		},
		"Shopify's newer columns": {
			"Title,URL handle,Description,Vendor,Product category,Type,SKU,Option1 name,Option1 value,Price\nCap,cap,Warm,Acme,,Hats,C-S,Size,S,5.00\n,cap,,,,,C-L,,L,5.00\n",
			[]string{"C-S|Cap - S||Hats|Acme|false", "C-L|Cap - L||Hats|Acme|false"},
			nil,
		},
		"WooCommerce": {
			`ID,Type,SKU,Name,Description,Date sale price starts,Allow customer reviews?,Regular price,Categories,Parent,Brands
12,variation,H-S,Hoodie - S,,,0,25,,id:11,
11,variable,H,Hoodie,Warm,,1,,"New, Clothing > Hats\, hoodies, Clothing",,"Acme, Other"
13,variation,,Hoodie - M,,,0,25,,H,
`,
			[]string{"H|Hoodie||Hats, hoodies|Acme|false", "H-S|Hoodie - S||Hats, hoodies|Acme|false", "Hoodie - M|Hoodie - M||Hats, hoodies|Acme|false"},
			nil,
		},
	} {
		t.Run(name, func(t *testing.T) {
			table := open(t, tt.file)
			list, err := Read(t.Context(), Source{table, Propose(table)})
			require.NoError(t, err)
			var have []string
			for _, e := range list.Entries {
				have = append(have, fmt.Sprintf("%s|%s|%s|%s|%s|%t", e.ID, e.Name, e.Department, e.Category, e.Brand, e.ExcludeFromRecommendations))
			}
			require.Equal(t, tt.want, have)
			require.Len(t, list.Skipped, len(tt.skipped))
			for i, s := range list.Skipped {
				require.Contains(t, fmt.Sprintf("%d from line %d: %s", s.Rows, s.Line, s.Reason), tt.skipped[i])
			}
		})
	}
}

func TestChosenAndMissingColumns(t *testing.T) {
	table := open(t, "SKU,EAN,Name,Brand\na,1,A,Acme\n", "ean,Category\n2,Tea\n")
	m := Propose(table)
	m.Columns.Product, m.Columns.Brand = []string{"EAN"}, nil
	list, err := Read(t.Context(), Source{table, m})
	require.NoError(t, err)
	previous := catalogue.Product{Name: "n", Department: "d", Category: "c", Brand: "b", ExcludeFromRecommendations: true}
	require.Equal(t, catalogue.Product{ID: "1", Name: "A", Department: "d", Category: "c", Brand: "b", ExcludeFromRecommendations: true}, list.Find("1").Update(previous))
	require.Equal(t, catalogue.Product{ID: "2", Name: "n", Department: "d", Category: "Tea", Brand: "b", ExcludeFromRecommendations: true}, list.Find("2").Update(previous))

	m.Columns.Product = []string{"SKU"}
	_, err = Read(t.Context(), Source{table, m})
	require.ErrorContains(t, err, "identifies a product; name it in a mapping as columns.product. The columns are ean, Category")
}
