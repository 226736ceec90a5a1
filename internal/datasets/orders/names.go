package orders

import (
	"strings"
	"unicode"

	"golang.org/x/text/unicode/norm"
)

// commonNames has the names that columns usually have, best first, in English, German, French,
// Spanish, Italian, Portuguese, Dutch, Polish and Swedish. They are normalized: see Normalize.
var commonNames = map[string][]string{
	"order": {
		"order number", "order id", "order no", "order nr", "order", "order name", "invoice number", "invoice no", "invoice id", "invoice",
		"transaction id", "transaction number", "transaction", "receipt number", "receipt id", "receipt no", "receipt", "basket id", "basket",
		"bestellnummer", "bestellnr", "bestell nr", "bestellung", "auftragsnummer", "auftragsnr", "auftrag", "rechnungsnummer", "rechnungsnr", "rechnung",
		"belegnummer", "belegnr", "beleg", "bonnummer", "bon nr", "numero de commande", "numero commande", "n commande", "no commande", "id commande",
		"commande", "numero de facture", "numero facture", "facture", "numero de pedido", "numero pedido", "id pedido", "pedido", "numero de factura",
		"factura", "numero ordine", "id ordine", "ordine", "numero fattura", "fattura", "numero do pedido", "encomenda", "bestelnummer", "ordernummer",
		"bestelling", "factuurnummer", "numer zamowienia", "id zamowienia", "zamowienie", "numer faktury", "ordernr", "fakturanummer",
	},
	"customer": {
		"customer id", "customer number", "customer no", "customer nr", "customer key", "customer", "client id", "user id", "member id", "loyalty id",
		"card number", "account id", "household id", "household key", "household", "customer email", "billing email", "email", "e mail", "email address", "buyer email",
		"buyer id", "buyer", "user", "client", "member", "phone",
		"kundennummer", "kundennr", "kunden nr", "kunden id", "kunde", "kundin", "kundenkarte", "numero de client", "numero client", "id client",
		"courriel", "adresse email", "numero de cliente", "id cliente", "codice cliente", "cliente", "correo electronico", "correo",
		"klantnummer", "klant id", "klant", "numer klienta", "id klienta", "klient", "kundnummer", "kund",
	},
	"time": {
		"order date", "order time", "ordered at", "created at", "date created", "creation date", "invoice date", "purchase date", "purchased at",
		"transaction date", "transaction time", "sale date", "placed at", "timestamp", "datetime", "date time", "date", "paid at", "day",
		"bestelldatum", "auftragsdatum", "rechnungsdatum", "belegdatum", "kaufdatum", "datum", "bestellt am", "erstellt am", "zeitpunkt",
		"date de commande", "date commande", "date de la commande", "date facture", "date de facture", "date achat", "fecha de pedido", "fecha pedido",
		"fecha de compra", "fecha", "data ordine", "data dell ordine", "data fattura", "data acquisto", "data do pedido", "data da compra", "data",
		"besteldatum", "factuurdatum", "data zamowienia", "data faktury", "orderdatum",
	},
	"time of day": {
		"time", "hour", "uhrzeit", "zeit", "heure", "hora", "ora", "tijd", "tijdstip", "godzina", "tid", "klockslag",
	},
	"currency": {
		"currency", "currency code", "order currency", "waehrung", "wahrung", "devise", "moneda", "divisa", "valuta", "moeda", "waluta",
	},
	"store": {
		"store id", "store", "store number", "store no", "store code", "store name", "shop id", "branch id", "branch", "outlet", "location id", "location",
		"filiale", "filialnummer", "filial nr", "magasin", "boutique", "tienda", "sucursal", "negozio", "punto vendita", "loja", "winkel", "filiaal", "sklep", "butik",
	},
	"channel": {
		"sales channel", "channel", "order channel", "order source", "source name", "vertriebskanal", "verkaufskanal", "kanal", "canal de vente", "canal de venta",
		"canal", "canale", "verkoopkanaal", "kanaal",
	},
	"shipping": {
		"shipping", "shipping total", "total shipping", "shipping amount", "shipping cost", "shipping costs", "shipping fee", "shipping price", "order shipping",
		"delivery", "delivery fee", "delivery cost", "freight", "freight value", "postage", "versandkosten", "versand", "porto", "frais de port", "frais de livraison",
		"gastos de envio", "costo de envio", "envio", "spese di spedizione", "spedizione", "frete", "portes", "verzendkosten", "koszt wysylki", "koszt dostawy", "frakt",
	},
	"tax": {
		"tax", "taxes", "tax total", "total tax", "tax amount", "sales tax", "order tax", "vat", "vat amount", "gst", "mw st", "mwst", "u st", "ust", "mehrwertsteuer",
		"umsatzsteuer", "steuer", "tva", "montant tva", "iva", "impuestos", "imposte", "imposto", "btw", "podatek", "kwota vat", "moms",
	},
	"total": {
		"order total", "grand total", "total", "total paid", "order amount", "order value", "basket total", "invoice total", "total amount",
		"gesamtbetrag", "gesamtsumme", "bestellsumme", "rechnungsbetrag", "auftragswert", "bestellwert", "bruttobetrag", "betrag brutto", "gesamt brutto",
		"brutto", "endbetrag", "auftragssumme", "rechnungssumme", "gross amount", "gross total", "total commande", "montant total", "total ttc", "montant ttc",
		"total pedido", "importe total", "totale ordine", "totale", "valor total", "totaal", "totaalbedrag", "suma", "kwota zamowienia", "totalt",
	},
	"order_discount": {"order discount", "cart discount", "discount total", "total discount", "gesamtrabatt"},
	"refunded": {
		"refunded amount", "refund amount", "refunded total", "amount refunded", "total refunded", "refunded", "erstattet", "erstattungsbetrag",
		"erstatteter betrag", "montant rembourse", "rembourse", "importe reembolsado", "reembolsado", "importo rimborsato", "rimborsato",
		"terugbetaald",
	},
	"product": {
		"sku", "product id", "product code", "product sku", "stock code", "item id", "item code", "item sku", "article number", "article no", "article id",
		"article", "product", "item", "ean", "gtin", "upc", "barcode", "product name", "item name", "description",
		"artikelnummer", "artikelnr", "artikel nr", "artikel", "produktnummer", "produkt", "bezeichnung", "reference", "ref", "code article", "produit",
		"referencia", "producto", "articulo", "codice articolo", "codice prodotto", "articolo", "prodotto", "produto", "artikelnaam", "product naam",
		"kod produktu", "indeks", "towar", "vara",
	},
	"department": {
		"department", "category", "product category", "product type", "item category", "product group", "category name", "family", "section",
		"abteilung", "warengruppe", "kategorie", "produktkategorie", "produktgruppe", "rayon", "categorie", "famille", "departamento", "categoria",
		"familia", "seccion", "reparto", "afdeling", "productgroep", "kategoria", "dzial", "avdelning", "kategori", "vendor", "brand",
	},
	"quantity": {
		"quantity", "qty", "item quantity", "units", "pieces", "count", "number of items", "menge", "anzahl", "stueck", "stuck", "stueckzahl", "stuckzahl",
		"quantite", "qte", "nombre", "cantidad", "unidades", "quantita", "qta", "quantidade", "aantal", "ilosc", "sztuk", "antal",
	},
	"price": {
		"unit price", "price per unit", "price each", "item price", "price", "product price", "selling price", "einzelpreis", "stueckpreis", "stuckpreis",
		"preis", "verkaufspreis", "prix unitaire", "prix", "precio unitario", "precio", "prezzo unitario", "prezzo", "preco unitario", "preco",
		"stuksprijs", "prijs", "cena jednostkowa", "cena", "styckpris", "pris",
	},
	"amount": {
		"line total", "line amount", "item total", "net sales", "sales value", "sales amount", "sales", "revenue", "amount", "amount paid", "total price",
		"subtotal", "net amount", "turnover", "value", "spend", "umsatz", "betrag", "zeilensumme", "positionsbetrag", "gesamtpreis", "summe",
		"montant", "total ligne", "chiffre d affaires", "ca", "importe", "ventas", "total linea", "importo", "ricavo", "totale riga", "valor", "vendas",
		"bedrag", "omzet", "regeltotaal", "kwota", "wartosc", "belopp", "summa",
	},
	"discount": {
		"discount", "discount amount", "line discount", "item discount", "discounts", "rabatt", "nachlass", "remise", "reduction", "descuento",
		"sconto", "desconto", "korting", "rabat",
	},
	"cancelled at": {"cancelled at", "canceled at", "cancelled on", "cancellation date", "cancelled date", "storniert am", "stornodatum", "date annulation"},
	"status": {
		"order status", "status", "financial status", "payment status", "state", "order state", "bestellstatus", "auftragsstatus", "statut", "statut commande",
		"estado", "estado del pedido", "stato", "stato ordine",
	},
	"type": {
		"type", "transaction type", "event type", "order type", "record type", "kind", "typ", "art", "belegart", "vorgangsart", "tipo", "tipo di documento",
	},
}

// exactRoles are the meanings whose column must have one of the common names and nothing more:
// "shipping zip" and "tax rate" are numbers, too, and "store credit" is no store.
var exactRoles = []string{"store", "channel", "shipping", "tax"}

// Words in the values of a status or type, as the beginnings of normalized texts.
var (
	cancelledWords = []string{"cancel", "storn", "annul", "anul", "geannul", "void", "fail", "refunded", "erstattet", "rembourse", "reembolsad", "rimborsat"}
	waitingWords   = []string{"pending", "draft", "unpaid", "on hold", "awaiting", "offen", "unbezahlt", "entwurf", "en attente", "brouillon", "pendiente", "in attesa", "test"}
	refundWords    = []string{"refund", "return", "credit", "gutschrift", "retour", "rueck", "ruck", "erstattung", "remboursement", "avoir", "devolu", "reembolso", "reso", "rimborso", "nota di credito", "zwrot"}
)

// Normalize returns a name in lower case, without accents, and with one blank between words:
// "OrderDate", "order_date" and "Order  date" are equal.
func Normalize(name string) string {
	var b strings.Builder
	lower, blank := false, true
	for _, r := range norm.NFD.String(strings.ReplaceAll(name, "ß", "ss")) {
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
