# The words in the names of columns, by concept. A word may belong to several concepts. Case, accents and
# gaps do not matter, and compounds such as ORDERDATE or Bestellnummer are split into these words.
filler: >-
  of, the, to, at, on, in, for, and, is, has, was, a, de, del, de la, du, des, la, le, l, d, da, do, di, dell, della, der, van, am, vom, im,
  el, en, w, z, na, av, af, local, set, money, raw, fk, pk, dim, txt, str, info, details, header, の, 的, dos, das, los, las, degli, delle,
  dei, het, fur, pour, para, par, il, op, den, dal, dalla, zu, zum, vid, till, y, e, o, od, za, czy, es, est, ist, via, given, applied, all,
  alle, level, niveau, ebene
order: >-
  order, ordered, purchase, purchased, placed, booking, checkout, bestellung, bestell, bestellt, auftrag, kauf, commande, cde, cmd, achat,
  pedido, orden, compra, encomenda, ordine, ordini, acquisto, bestelling, bestel, besteld, aankoop, zamowienie, zamowienia, zakupu, ordre,
  bestallning, kop, tilaus, tilauksen, objednavka, objednavky, siparis, comanda, pesanan, заказ, заказа, 注文, 受注, 購入, 订单, 下单, 訂單, 주문, so,
  booked, bestelleingang, passee, realizado, realizada, ordinato, zlozono, zamowien, zakup, bestilling, ordrenr, rendeles, megrendeles,
  παραγγελια, παραγγελιας, đơn hàng, طلب, הזמנה
receipt: >-
  invoice, inv, receipt, bill, ticket, check, document, doc, rechnung, beleg, bon, kassenbon, facture, factura, recibo, boleta, folio,
  comprobante, documento, fattura, scontrino, ricevuta, fatura, factuur, kassabon, faktura, faktury, paragon, paragonu, kvitto, lasku, чек,
  чека, 伝票, docket, slip, voucher no, nota fiscal, nfe, comprovante, quittung, dokument, dokumentu, kvittering, szamla, doklad, fis
cart: >-
  basket, cart, warenkorb, panier, carrito, cesta, carrello, carrinho, winkelwagen, winkelmand, koszyk, koszyka, varukorg, kurv, ostoskori,
  sepet, корзина
transaction: >-
  transaction, trans, txn, trx, tx, tran, event, record, entry, activity, transaktion, vorgang, buchung, ereignis, operation, evenement,
  transaccion, operacion, movimiento, evento, transazione, operazione, movimento, transacao, transactie, transakcja, transakcji, islem, 取引,
  交易, journal, mouvement, mutatie, operacja, transaktions
sale: >-
  sale, sales, sold, selling, sell, retail, verkauf, vk, vente, venta, vendita, vendite, venda, verkoop, sprzedaz, sprzedazy, forsaljning,
  salg, satis, 販売, 销售, vendu, vendue, vendido, venduto, verkauft, verkocht, myynti, prodej, продажи
revenue: >-
  sales, revenue, turnover, spend, spent, takings, gmv, umsatz, erlos, chiffre d affaires, ca, ventes, ventas, ingresos, ricavo, ricavi,
  fatturato, vendite, vendas, receita, faturamento, omzet, przychod, omsattning, выручка, 売上, 销售额, besteed, depense, gastado, speso,
  ausgegeben, recette, incasso, opbrengst, intakt, ingreso, einnahme, erloes, omsaetning, omsetning, trzba, ciro
id: >-
  id, key, uuid, guid, uid, identifier, code, cd, cod, kennung, identifiant, codigo, identificador, codice, kod, kode, kodu, identyfikator,
  tunnus, код, コード, 编码
number: >-
  number, no, nr, num, nbr, nro, n, nº, increment, increment id, nummer, numero, numer, cislo, numarasi, nomor, номер, 番号, 编号, 号, 번호, stt,
  szam, numar, αριθμος
reference: reference, ref, referenz, referencia, riferimento, referentie, referens, kenmerk
unique: unique, master, global, unico, eindeutig
name: >-
  name, title, description, desc, label, full name, display name, bezeichnung, beschreibung, titel, nom, libelle, designation, intitule,
  nombre, descripcion, titulo, nome, descrizione, descricao, naam, omschrijving, nazwa, opis, imie i nazwisko, namn, benamning, navn, nimi,
  nazev, adi, nama, название, наименование, имя, 名称, 名, 氏名, 姓名, concepto, nominativo, denominazione, benaming, nev, nume, isim
name part: >-
  first name, last name, surname, given name, family name, vorname, nachname, prenom, apellido, cognome, sobrenome, voornaam, achternaam,
  imie, nazwisko, fornamn, efternamn
customer: >-
  customer, cust, client, buyer, shopper, purchaser, consumer, patron, household, kunde, kundin, kaufer, kaeufer, besteller, acheteur,
  cliente, comprador, acquirente, klant, koper, klient, klienta, kupujacy, kund, asiakas, asiakkaan, zakaznik, zakaznika, musteri,
  pelanggan, клиент, клиента, покупатель, покупателя, 顧客, 客户, 买家, 購入者, 고객, kd, kontrahent, kontrahenta, afnemer, relatie, full name,
  nom complet, nombre completo, nome completo, sold to, sold to party, bill to party, patient, donor, nabywca, kupujacego, odbiorca, kopare,
  kunden, rechnungsempfanger, auftraggeber, razon social, razao social, ragione sociale, raison sociale, nombre y apellidos, nome e cognome,
  nom et prenom, intestatario, titular, vevo, ugyfel, vasarlo, πελατης, πελατη, khach hang, عميل, לקוח, alici, pembeli
user: >-
  user, username, member, membership, account, partner, contact, person, payer, guest, visitor, debtor, benutzer, nutzer, mitglied, konto,
  debitor, utilisateur, membre, compte, usuario, socio, cuenta, utente, conta, gebruiker, lid, debiteur, uzytkownik, uzytkownika, anvandare,
  medlem, пользователь, 会員, 用户, 会员, login, debitoren, adherent, afiliado, abonnent, contacto, contatto, contato, kontakt, party
loyalty: loyalty, loyalty card, kundenkarte, treue, fidelite, carte de fidelite, fidelidad, fedelta, tessera, klantenkaart, lylty, lylty card, loyalty card
billing: billing, bill to, billed to, from, facturation, facturacion, fatturazione
email: >-
  email, mail, email address, mail address, email adresse, mail adresse, adresse email, adresse mail, courriel, correo, correo electronico,
  direccion de correo, indirizzo email, posta elettronica, endereco de email, emailadres, mailadres, adres email, epost, epostadress,
  eposta, sahkoposti, почта, メール, メールアドレス, 邮箱, correio, correio eletronico, mejl, mejladress, mel, ηλεκτρονικο
phone: >-
  phone, telephone, mobile, tel, cell, telefon, handy, portable, telefono, movil, celular, cellulare, telefone, telefoon, телефон, 電話, 电话
date: >-
  date, dt, day, datetime, timestamp, ts, when, datum, tag, zeitpunkt, zeitstempel, jour, horodatage, fecha, dia, data, giorno, dag, dzien,
  dato, pvm, paiva, paivamaara, tarih, tarihi, tanggal, дата, 日付, 日時, 日期, 日, 일자, dnia, ημερομηνια, ngay, تاريخ, תאריך, datums, kuupaev
time: >-
  time, hour, uhrzeit, zeit, heure, hora, ora, orario, tijd, tijdstip, godzina, czas, tid, tidpunkt, klockslag, aika, cas, saat, время, 時刻,
  时间
utc: utc, gmt
timezone: timezone, tz, zeitzone, fuseau horaire, zona horaria, fuso orario
year: year, yr, jahr, annee, ano, anno, jaar, rok
month: month, monat, mois, mes, mese, maand, miesiac
created: >-
  created, creation, create, opened, added, erstellt, angelegt, erstellung, cree, creee, creado, creacion, creato, creazione, criado,
  criacao, aangemaakt, utworzenia, utworzono, zlozenia, skapad, oprettet, issued, issue, entered, submitted, emision, emissao, emissione,
  emission, wystawienia, erfasst, eingang, ausgestellt, aanmaak, opprettet, luotu
paid: >-
  paid, charged, collected, captured, received, payable, to pay, bezahlt, gezahlt, zahl, paye, payee, regle, a payer, pagado, cobrado,
  a pagar, pagato, pago, betaald, te betalen, zaplacono, zaplacona, do zaplaty, oplacone, betalt, betald, att betala, 支払, 实付, amount due,
  settled, total due, erhalten, beglichen, zu zahlen, reglee, encaisse, abonado, saldato, da pagare, incassato, voldaan, ontvangen, quitado,
  recebido, recibido, recu, mottagen, maksettu, odenen, оплачено
payment: >-
  payment, pay, financial, zahlung, bezahl, paiement, reglement, pago, pagamento, betaling, betaal, platnosc, platnosci, betalning, odeme,
  оплаты, 支付
later: >-
  updated, update, modified, changed, edited, synced, exported, export, imported, loaded, closed, completed, processed, approved, due,
  required, expected, estimated, promised, expiry, expires, expiration, until, printed, settled, settlement, geandert, geaendert,
  aktualisiert, anderung, fallig, falligkeit, modifie, modification, mise a jour, mis a jour, maj, echeance, actualizado, actualizacion,
  modificado, modificacion, vencimiento, aggiornato, aggiornamento, modifica, scadenza, atualizado, atualizacao, gewijzigd, bijgewerkt,
  aktualizacji, modyfikacji, uppdaterad, andrad, 更新, change date, last change, modif, editado, edicao, zmiana, zmiany, bearbeitet, geupdatet
personal: >-
  birth, birthday, birthdate, born, dob, age, gender, sex, marital, income, signup, sign up, registered, registration, joined, join, since,
  first, last, previous, prior, lifetime, ltv, clv, ytd, tenure, segment, tier, geburt, geburtstag, alter, geschlecht, registriert,
  registrierung, seit, naissance, inscription, depuis, sexe, nacimiento, registro, alta, desde, edad, civil, nascita, registrazione,
  iscrizione, nascimento, cadastro, geboorte, sinds, registratie, urodzenia, rejestracji, fodelse, fodd, 生年月日, orders count, order count,
  number of orders, total orders, geboren, ne le, nee le, nato, nata, cumpleanos, aniversario, urodziny, sedan, klient od, cliente dal,
  bisherig, bisherige, bisheriger, cumul, cumulative, acumulado, acumulada, cumulati, cumulato, accumulated, to date, tot nu toe, hittills,
  obrot, ultima, ultimo, derniere, dernier, letzte, laatste, ostatnia, senast, ultimas, churn, churned
total: >-
  total, tot, ttl, sum, gesamt, summe, insgesamt, somme, totale, totali, totaal, suma, razem, lacznie, laczna, calkowita, totalt, summa,
  i alt, yhteensa, celkem, toplam, итого, итог, 合計, 总, 合计, 合計金額, totaux, totais, totalen, extended, ext, calkowity, laczny, som, samlet,
  osszesen, osszeg, συνολο, tong, jumlah, المجموع, g t
grand: >-
  grand, final, overall, end, geral, general, complessivo, eind, koncowa, genel, 総, globale, globales, generale, algemeen, ogolem, slut,
  definitivo, finale, vegosszeg, g t
subtotal: >-
  subtotal, merchandise, goods, zwischensumme, warenwert, sous total, subtotale, imponibile, subtotaal, suma czesciowa, delsumma,
  ara toplam, 小計, 小计, merce, merci, mercancia, mercadoria, marchandise, goederen, varuvarde, mellemsum, valisumma, mezisoucet, подытог
amount: >-
  amount, amt, value, val, betrag, wert, montant, valeur, importe, monto, valor, importo, valore, montante, bedrag, waarde, kwota, wartosc,
  belopp, varde, belob, belop, castka, tutar, tutari, сумма, стоимость, 金額, 金额, 額, 금액, share, anteil, cuota, quota, quote part, aandeel,
  andel, udzial, anteilig, anteilige, rateado, vlr, imp, betr, ertek, ποσο
price: >-
  price, preis, prix, tarif, precio, pvp, prezzo, preco, prijs, cena, pris, hinta, fiyat, fiyati, pret, harga, цена, 価格, 价格,
  tarifa unitaria, τιμη, gia
unit price: pu, mrp, apris, sold for, 単価, 单价, 단가, e preis, p unitario, p unit, vlr unit
unit: >-
  unit, each, per, per unit, per item, piece, einzel, stuck, stueck, pro, je, unitaire, unite, unitario, unidad, por, unidade, stuk,
  eenheid, jednostkowa, jedn, styck, enhet, stk, yksikko, birim, satuan, cad, cadauno, einheit, za sztuke, sztuke, ea, apiece, unitar, kus, average, avg
list: >-
  list, regular, original, catalog, msrp, rrp, compare at, uvp, listen, catalogue, lista, listino, tabela, advies, katalogowa, ordinarie,
  was price, streich, normal, barre, public, anterior, pieno, regularna, van prijs, conseille, recommended, suggested, sugerido,
  consigliato, origine, originale, originele, oorspronkelijke, parent, related, ursprunglig, ursprungs, pierwotne, origem
gross: gross, brut, bruto, lordo
net: net, netto, neto, liquido, nett
with tax: >-
  brutto, inc tax, incl tax, including tax, with tax, tax incl, tax included, inc vat, incl vat, including vat, inkl mwst, inkl ust, ttc, con iva,
  iva incluido, iva inclusa, com iva, incl btw, inkl moms, after tax, vat included, vat incl, inc gst, incl gst, tva incluse, tva comprise,
  税込
included: >-
  included, inclusive, includes, of which, thereof, contained, enthalten, davon, darin, inklusive, inclus, incluse, compris, dont, incluido,
  incluida, incluso, inclusa, di cui, dos quais, inbegrepen, inclusief, waarvan, w tym, zawarty, varav, ingaende, heraf, herav, 内, incl,
  inkl, inc, comprise, compresa, compreso, contenido, enthaltene
without tax: >-
  ex tax, excl tax, excluding tax, without tax, before tax, pre tax, tax excl, untaxed, ex vat, excl vat, exkl mwst, ohne mwst, zzgl mwst,
  ht, hors taxe, sin iva, iva esclusa, sem iva, excl btw, exkl moms, 税抜
reduced: discounted, after discount, nach rabatt, apres remise, con descuento, scontato, com desconto, na korting, po rabacie
unreduced: before discount, pre discount, vor rabatt, avant remise, sin descuento
converted: >-
  converted, base, shop currency, shop money, store currency, home currency, home, reporting, company currency, accounting, umgerechnet,
  hauswahrung, hauswaehrung, shopwahrung, basis, converti, convertido, convertida, convertito, omgerekend, przeliczona, omraknat
foreign: presentment, foreign, fremd
currency: >-
  currency, curr, ccy, wahrung, waehrung, devise, monnaie, moneda, divisa, valuta, moeda, munt, waluta, valuutta, mena, para birimi, валюта,
  通貨, 币种, wkz, iso currency, waluty, penznem
currency code: >-
  usd, eur, euro, gbp, chf, cad, aud, nzd, sek, nok, dkk, pln, czk, huf, brl, mxn, ars, clp, inr, jpy, cny, zar, try, rub, idr, sgd, aed, dollar, dollars, euros
exchange: exchange, fx, conversion, kurs, wechselkurs, umrechnung, change, cambio, wisselkoers, koers, vaxelkurs
cents: cents, cent, minor, minor units, pence, centimes, centavos, centesimi
rate: >-
  rate, percent, percentage, pct, perc, ratio, fraction, prozent, proz, satz, quote, taux, pourcentage, pourcent, porcentaje, tasa,
  percentuale, aliquota, tasso, percentual, porcentagem, percentagem, procent, tarief, stawka, sats, orani, процент, 率
quantity: >-
  quantity, qty, qnty, quant, units, pieces, pcs, count, number of, no of, uom qty, menge, anzahl, anz, stuck, stueck, stuckzahl,
  stueckzahl, stk, quantite, qte, nombre, nb, cantidad, cant, unidades, quantita, qta, pezzi, quantidade, qtd, qtde, aantal, stuks,
  hoeveelheid, ilosc, liczba, sztuk, antal, antall, maara, kpl, mnozstvi, pocet, adet, miktar, количество, кол во, 数量, 個数, 수량, aantallen,
  quantidades, kvantitet, quantum, uds, ud, piezas, unita, aant, szt, st, mangd, pezzo, unites, menny, mennyiseg, cantitate, ποσοτητα,
  so luong, boxes, packs, cases, nights, tickets sold
line: >-
  line, line item, row, position, pos, detail, zeile, posten, ligne, linea, partida, riga, linha, regel, pozycja, pozycji, wiersz, rad,
  linje, rivi, extended, ext, 明細, lp, renglon, posizione, posicion, posicao, radek
product: >-
  product, prod, item, article, variant, listing, menu item, model, produkt, artikel, art, ware, produit, producto, articulo, prodotto,
  prodotti, articolo, produto, artigo, itens, produktu, towar, towaru, vara, vare, tuote, urun, produk, товар, товара, 商品, 品, 상품, artikl,
  artiklar, varor, proizvod, termek, produs, προιον, san pham, zbozi
sku: >-
  sku, ean, gtin, upc, isbn, asin, plu, barcode, custom label, indeks, артикул, stock code, ugs, codigo de barras, symbol, part number,
  part no, mpn
category: >-
  category, cat, family, class, product line, product type, item type, product group, item group, kategorie, warengruppe, produktgruppe,
  artikelgruppe, categorie, famille, categoria, familia, rubro, productgroep, kategoria, kategori, varugrupp, категория, カテゴリ, 类别,
  collection, sortiment, grupa, coleccion, collezione
department: department, dept, division, section, abteilung, rayon, departamento, seccion, reparto, afdeling, dzial, avdelning
sub: sub, unter, sous, sotto, pod
brand: >-
  brand, manufacturer, vendor, make, marke, hersteller, marque, fabricant, marca, fabricante, marchio, merk, marka, producent, varumarke,
  бренд
discount: >-
  discount, disc, coupon, promo, promotion, promotional, voucher, rebate, markdown, saving, off, rabatt, nachlass, gutschein, skonto,
  remise, reduction, rabais, descuento, dto, desc, cupon, sconto, sconti, desconto, cupom, korting, rabat, rabatu, znizka, upust, alennus,
  sleva, indirim, diskon, скидка, скидки, 割引, 値引, 折扣, 优惠, 할인, allowance, concession, abzug, ermassigung, abschlag, ristourne, escompte,
  bon de reduction, rebaja, bonificacion, dcto, dscto, riduzione, abbuono, buono, reductie, afslag, kortingen, kortingsbon, abatimento,
  obnizka, kupon, kuponu, rabatowy, avdrag, vardekod, rabatter, kedvezmeny, reducere, iskonto, εκπτωση, giam gia
shipping: >-
  shipping, ship, shipped, shipment, delivery, delivered, dispatch, dispatched, freight, postage, carriage, fulfillment, fulfilment,
  fulfilled, shipping and handling, postage and packaging, versand, versendet, versandt, liefer, lieferung, geliefert, porto, fracht, port,
  livraison, livre, expedition, expedie, transport, envio, enviado, entrega, flete, portes, spedizione, spedito, consegna, trasporto, frete,
  verzend, verzending, verzonden, bezorg, lever, levering, wysylka, wysylki, dostawa, dostawy, frakt, fragt, leverans, toimitus, doprava,
  kargo, ongkir, доставка, доставки, 送料, 配送, 発送, 运费, 배송비, vracht, przesylka, przesylki, expedicion, envoi, postal charges, p p, s h,
  p and p, despatch, despatched, sent, haulage, verschickt, zustell, expediee, livree, acheminement, despacho, transporte, expedicao,
  remessa, verstuurd, wyslano, avsand, forsendelse, szallitas, livrare, teslimat, μεταφορικα, van chuyen, dostawe, wysylke
tax: >-
  tax, vat, gst, hst, pst, cgst, sgst, igst, sales tax, duty, duties, mwst, ust, mehrwertsteuer, umsatzsteuer, steuer, tva, taxe, iva, igv,
  impuesto, imposta, imposte, tasse, imposto, icms, btw, belasting, podatek, podatku, moms, mva, skatt, alv, dph, kdv, ppn, ндс, налог, 消費税,
  税, tributo, tributos, omzetbelasting, podatki, afa, itbis, isv, φπα, thue, pajak, vergi
cost: >-
  cost, kosten, cout, costo, coste, gasto, spese, spesa, custo, koszt, koszty, kostnad, kulut, ucreti, purchase price, buy price,
  wareneinsatz, landed cost, kostprijs, costul
fee: >-
  fee, charge, commission, processing, gebuhr, gebuehr, provision, frais, comision, cargo, tarifa, commissione, commissioni, taxa, comissao,
  oplata, prowizja, avgift, gebyr, 手数料, frais bancaires, trattenuta, paypal fee, stripe fee, komisyon, комиссия
extra: >-
  tip, gratuity, surcharge, handling, service, gift wrap, wrapping, insurance, deposit, rounding, adjustment, donation, trinkgeld, zuschlag,
  pfand, pourboire, propina, recargo, mancia, gorjeta, fooi, napiwek, dricks, add on, add ons, extras, upsell, cargo
tender: >-
  gift card, gift certificate, store credit, credit, cash, card, tender, tendered, wallet, redeemed, guthaben, geschenkkarte, carte cadeau,
  tarjeta, carte, karte, cartao, carta
refund: >-
  refund, return, credit note, chargeback, erstattung, ruckerstattung, rueckerstattung, retoure, ruckgabe, gutschrift, remboursement,
  retour, avoir, reembolso, devolucion, rimborso, reso, devolucao, estorno, terugbetaling, restitutie, zwrot, zwrotu, aterbetalning, retur,
  iade, возврат, 返金, 返品, 退款, money back, rma, reversal, ruckzahlung, rueckzahlung, reintegro, refundacja, aterkop, retouren, visszaterites
refunded: >-
  refunded, returned, erstattet, erstatteter, retourniert, rembourse, remboursee, retourne, reembolsado, devuelto, rimborsato, devolvido,
  estornado, terugbetaald, geretourneerd, zwrocono, zwrocona, aterbetalt, aterbetald, aterbetalat, refunderet, credited, gutgeschrieben,
  gecrediteerd, krediterat, krediterad, restituito, rimborsata, devuelta, reembolsada, возвращено
cancelled: >-
  cancelled, canceled, cancel, cancellation, cancelation, void, voided, deleted, storniert, storno, stornierung, geloscht, annule, annulee,
  annulation, cancelado, cancelada, anulado, anulada, cancelacion, anulacion, annullato, annullamento, cancelamento, geannuleerd,
  annulering, anulowane, anulowano, anulowania, makulerad, avbruten, annullerad, iptal, отменен, キャンセル, 取消, stornato, annullata, cancellato,
  cancellazione, annulerings, anulowany, annullering, widerrufen, makulering, anulacao
test: test, testing, sandbox, demo, dummy, essai, prueba, prova, teste, testowe, testowy, proef, тест, テスト, 测试, probe, pruebas
live: live, livemode
valid: valid, success, successful, confirmed, complete, completed, gultig, valide, valido
suspect: >-
  fraud, fraudulent, duplicate, invalid, failed, error, exclude, excluded, ignore, internal, draft, spam, disputed, active, betrug, intern,
  interne, interno
flag: flag, mode, indicator, ind, yn, kennzeichen, kz
status: >-
  status, stage, zustand, statut, statu, situacion, estatus, situacao, stan, tila, stav, durum, durumu, статус, ステータス, 状態, 状态, 状況, 상태,
  stand, progress, phase, situation, avancement, situazione, esito, toestand, fase, etapa, etap, lage, tillstand, allapot, stare, κατασταση,
  trang thai
state: state, etat, estado, stato, staat
type: >-
  type, kind, action, behavior, behaviour, typ, art, aktion, nature, tipo, accion, azione, acao, soort, actie, rodzaj, tyyppi, turu, тип,
  種別, 区分, 类型, clase, causale, natureza, slag, tipus
reason: reason, grund, motif, raison, motivo, reden, powod, orsak
store: >-
  store, shop, branch, outlet, location, site, mall, shopping mall, restaurant, filiale, laden, standort, geschaft, magasin, boutique,
  point de vente, tienda, sucursal, negozio, punto vendita, loja, filial, winkel, filiaal, vestiging, sklep, sklepu, butik, myymala, magaza,
  магазин, 店舗, 门店
channel: >-
  channel, source, platform, marketplace, origin, kanal, vertriebskanal, quelle, canal, origen, origine, canale, origem, kanaal, kanava,
  канал, チャネル, 渠道
consent: >-
  accepts marketing, marketing, newsletter, opt in, opted in, consent, subscribed, subscriber, werbung, einwilligung, consentement,
  infolettre, boletin, consentimiento, publicidad, consenso, consentimento, nieuwsbrief, toestemming, zgoda, marketingowa, nyhetsbrev,
  samtycke, abonne, suscrito, iscritto, aangemeld, inscrito, prenumerant
accepts: accepts, accept, accepted, allows, allowed, ok, akzeptiert, erlaubt, accepte, acepta, accetta, aceita, accepteert
# Money and numbers that the customer has not paid.
books: >-
  profit, margin, markup, cogs, cost of goods, wholesale, supplier, purchase cost, gross income, earnings, balance, outstanding, remaining,
  limit, budget, target, einkauf, ek, einstand, gewinn, marge, deckungsbeitrag, saldo, lieferant, benefice, prix d achat,
  revient, fournisseur, solde, beneficio, ganancia, margen, proveedor, precio de compra, margine, utile, profitto, fornitore,
  prezzo di acquisto, lucro, margem, fornecedor, inkoop, winst, kostprijs, leverancier, zysk, marza, cena zakupu, inkop, vinst, marginal,
  原価, 利益, 成本, 利润, rohertrag, ertrag, uitbetaling, auszahlung, reverse, versement, wyplata, utbetalning, repasse, liquidacion, accredito,
  proceeds, koszt wlasny, selbstkosten, себестоимость, прибыль, payout, contribution, deposited, you receive, spanne, gain, utilidad,
  guadagno, ricarico, ganho, narzut, cmv, nabycia, sjalvkostnad, inpris, uberwiesen, percu, depositado, bonifico, gestort, przelew, insatt,
  costo del venduto, ebit, preco de compra, buying price
measure: >-
  weight, grams, kg, lbs, oz, g, length, lenght, width, height, depth, size, volume, cm, distance, duration, days, minutes, points, score,
  rating, stars, review, rank, latitude, longitude, lat, lng, lon, week, weekday, quarter, qtr, installments, sequential, sequence,
  seq, index, unnamed, version, photos, inventory, in stock, on hand, visits, guests, table, gewicht, grosse, punkte, bewertung, bestand,
  poids, taille, peso, talla, puntos, punti, pontos, punten, waga, punkty, vikt, poang, cuotas, parcelas, 重量, ポイント, stock, magazyn,
  magazynowy, existencias, giacenza, estoque, voorraad, lagerbestand, mass, masse, massa, masa, kilo, kilos, quilos, gram, gramm, parcel,
  rewards, miles, milhas, pramien, cagnotte, available, disponible, disponibilita, beschikbaar, dostepne, i lager, rang, rij, progressivo,
  lopnr
place: >-
  address, street, city, town, zip, zipcode, postal, postcode, post code, country, county, province, region, territory, district, area,
  suburb, ip, adresse, strasse, stadt, ort, plz, postleitzahl, land, bundesland, rue, ville, pays, cp, direccion, calle, ciudad, localidad,
  pais, provincia, indirizzo, citta, cap, paese, endereco, cidade, cep, uf, bairro, adres, straat, plaats, stad, woonplaats, miasto, kraj,
  ulica, pocztowy, postnummer, город, 住所, 地址, market, destination, destino, nazione, bestemming, panstwo, marknad, postale, pc, nation,
  kommune, municipio, comune
staff: >-
  employee, staff, cashier, seller, salesperson, salesman, rep, agent, server, clerk, operator, manager, by, register, till, terminal,
  device, warehouse, carrier, courier, shipper, ship via, affiliate, merchant, mitarbeiter, verkaufer, kassierer, kasse, lager, vendeur,
  caissier, caisse, vendedor, cajero, caja, venditore, cassa, medewerker, verkoper, kassa, sprzedawca, saljare, corriere, transportadora,
  transportista, spediteur, served by, dienstleister, bediener, mensajeria, kurier, transportor, operador, operatore, kasjer, kassor
remark: >-
  note, comment, message, memo, remark, text, tag, tags, instructions, feedback, url, link, image, tracking, session, token, batch,
  campaign, utm, referrer, browser, language, locale, method, gateway, provider, option, color, colour, priority, risk, gift, taxable,
  exempt, requires, verified, new, repeat, returning, group, company, promoted, express, prime, business, b2b, online, weekend, holiday,
  subscription, sms, terms, plus, collect, program, notiz, bemerkung, kommentar, anmerkung, hinweis, sendung, geschenk, firma, farbe, neu,
  zahlungsart, zahlart, versandart, commentaire, remarque, suivi, cadeau, moyen, nota, comentario, observaciones, seguimiento, regalo,
  metodo, medio, forma, commento, observacoes, presente, rastreio, opmerking, notitie, methode, uwagi, komentarz, prezent, metoda,
  anteckning, present, 備考, 备注, transporteur, vettore, vervoerder, przewoznik, offer, avantage, actie code, kampanj, urgent, urgente, eilig,
  spoed, pilne, annotazioni, notatka, meddelande, zahlungsweise, betaalwijze, betalsatt, fraktsatt, metod, meio, sposob, sesion, sessie, download, permissions, discontinued
