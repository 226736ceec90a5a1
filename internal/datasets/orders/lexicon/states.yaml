# The values of columns with states, by what they say about a row. Case, accents and gaps do not matter.
# Each word of a value must be one of these, apart from its gender and number; * stands for any ending.
filler: wc, order, is, status, fully, totally, bestellung, commande, pedido, ordine, event, item, product, was, has, been, the, a, in, full, for, of, de, du, del, di, do, da, la, le, el, auf, op, na, wurde, ist, est, successfully, already, vollstandig, komplett, bestelling, zamowienie, sale, and, bank, bancaire, bancaria, bancario
# What follows one of these words does not count: "cancelled by the buyer".
by: by, von, vom, durch, par, por, dal, dalla, pelo, pela, dóór, przez, av
payment: payment, zahlung, paiement, virement, cheque, pago, pagamento, bonifico, betaling, platnosc, betalning, transfer
partly: partial, partially, partly, part, teilweise, teil, partiel, partiellement, parcial, parcialmente, parziale, parzialmente, gedeeltelijk, deels, czesciowo, delvis
delivery: shipment, shipping, delivery, dispatch, fulfillment, fulfilment, pickup, versand, lieferung, livraison, expedition, envio, entrega, spedizione, verzending, wysylka, leverans
negation: not, not yet, un, nicht, non, pas, no, sin, nao, niet, on, nie, ej, inte, ikke
# The order is paid.
paid: >-
  paid, paid in full, captured, settled, succeeded, success, successful, authorized, authorised, approved, charged, cleared,
  payment received, payment accepted, payment complete*, bezahlt, komplett bezahlt, vollstandig bezahlt, zahlung erhalten, erfolgreich,
  paye, payee, paiement accepte, regle, reglee, pagado, pagada, cobrado, aprobado, recibido, acreditado, pagato, pagata, pago, paga,
  aprovado, betaald, voldaan, oplacone, oplacony, zaplacone, zaplacono, betald, betalt, betalad, maksettu, zaplaceno, odendi, lunas,
  оплачен*, 支払済*, 支払い済*, 入金済*, 已付款, 已支付, beglichen, encaisse, encaissee, saldato, quitado, rozliczone, mottagen, fizetve, platit
# The goods have left the shop.
delivered: >-
  complete, completed, closed, done, finished, fulfilled, shipped, dispatched, delivered, delivered to buyer, shipped delivered to buyer,
  picked up, collected, in transit, out for delivery, received, abgeschlossen, erledigt, fertig, versendet, versandt, verschickt, geliefert,
  ausgeliefert, zugestellt, termine, terminee, expedie, expediee, livre, livree, finalisee, traitee, completee, completado, completada,
  completo, finalizado, finalizada, enviado, enviada, entregado, entregada, cerrado, cerrada, completato, completata, concluso, evaso,
  spedito, spedita, consegnato, consegnata, chiuso, concluido, concluida, entregue, voltooid, afgerond, verzonden, geleverd, bezorgd,
  afgeleverd, zrealizowane, zakonczone, wyslane, dostarczone, slutford, skickad, levererad, klar, avslutad, gennemfort, afsendt, leveret,
  fullfort, toimitettu, dokonceno, tamamlandi, teslim edildi, selesai, выполнен*, доставлен*, завершен*, 完了, 発送済*, 已完成, 已发货, handed over,
  despatched, unterwegs, abgeholt, recue, en cours de livraison, retiree, en camino, despachado, en transito, retirado, in consegna,
  in transito, ritirato, em transito, a caminho, afgehandeld, onderweg, opgehaald, odebrane, w drodze, pa vag, teljesitve, finalizat, livrat, sent
# The row is a sale.
sale: >-
  sale, sales, sales order, sold, purchase, purchased, buy, order, ordered, payment, charge, invoice, invoiced, receipt, sales receipt,
  transaction, confirmed, accepted, processing, processed, in process, in progress, packed, ready, ready to ship, ready for pickup,
  awaiting shipment, awaiting fulfillment, awaiting pickup, unshipped, unfulfilled, not shipped, partially shipped, partially fulfilled,
  resolved, posted, archived, ok, valid, normal, regular, verkauf, kauf, bestellung, rechnung, zahlung, bestatigt, in bearbeitung, vente,
  achat, commande, facture, facturee, paiement, confirme, confirmee, valide, validee, en cours, en preparation, en cours de preparation,
  venta, compra, pedido, factura, facturado, confirmado, confirmada, procesando, en proceso, archivada, vendita, acquisto, ordine, fattura,
  pagamento, confermato, in lavorazione, in elaborazione, venda, fatura, faturado, processando, em processamento, verkoop, aankoop,
  bestelling, factuur, betaling, bevestigd, verwerkt, in behandeling, sprzedaz, zakup, zamowienie, faktura, w realizacji, forsaljning, kop,
  behandlas, salg, satis, продажа, покупка, 販売, 購入, 购买, product, item, line item, sale line, shipping, bon, beleg, ticket, scontrino,
  paragon, kvitto, boleta, nota fiscal, kassenbon, to invoice, locked
# The order waits for something. That may be its payment.
waiting: >-
  pending, on hold, hold, holded, waiting, ausstehend, wartend, offen, in wartestellung, en attente, pendiente, en espera, in attesa,
  in sospeso, pendente, aguardando, em espera, in afwachting, wachtend, in de wacht, openstaand, oczekujace, oczekuje, oczekujacy,
  wstrzymane, vantande, vantar, avvaktar, afventer, venter, odottaa, beklemede, 保留*, 入金待ち, odeme bekleniyor, bekliyor, ожидает оплаты,
  в ожидании, awaiting, await, wartet, warten, attente, attesa, espera, esperando, wacht, wachten, oczekiwanie, vantar, invantar, due, outstanding, needs, requires
# The order is under way. That says nothing about its payment.
open: >-
  open, new, created, placed, active, partial, scheduled, backorder*, unpacked, not required, neu, ouvert, ouverte, nouveau, nouvelle,
  abierta, abierto, nuevo, no esta empaquetado, listo para enviar, no enviado, aperto, nuovo, aberto, novo, nieuw, nowe, ny,
  nicht versendet, non expedie, non expediee, non spedito, nao enviado, niet verzonden, to ship, a expedier, por enviar, da spedire,
  te verzenden, a enviar, do wyslania, att skicka, on time, shipping on time, late, late delivery, delayed, advance shipping
unpaid: >-
  unpaid, not paid, pending payment, payment pending, awaiting payment, waiting for payment, payment review, expired, incomplete, abandoned,
  draft, checkout draft, quote, quotation, quotation sent, unbezahlt, nicht bezahlt, zahlung ausstehend, zahlung offen, abgelaufen, entwurf,
  angebot, impaye, impayee, non paye, non payee, en attente de paiement, expire, expiree, brouillon, devis, no pagado, impagado, sin pagar,
  pendiente de pago, pago pendiente, expirado, vencido, caducado, borrador, presupuesto, non pagato, in attesa di pagamento, scaduto, bozza,
  preventivo, nao pago, aguardando pagamento, pagamento pendente, rascunho, onbetaald, niet betaald, wacht op betaling, verlopen, concept,
  offerte, nieoplacone, oczekuje na platnosc, obetald, ej betald, ubetalt, не оплачен*, 未払*, 未入金, 待付款, invantar betalning,
  vantar pa betalning, payment due, overdue, wartet auf zahlung, a regler, por cobrar, por pagar, da pagare, te betalen, do zaplaty
cancelled: >-
  cancel*, void, voided, deleted, trash, storn*, abgebrochen, geloscht, annul*, anul*, geannul*, makuler*, avbruten, avbestilt, peruttu,
  peruutettu, zrusen*, iptal*, batal, dibatalkan, отмен*, キャンセル*, 已取消, 取消, withdrawn, aborted, widerrufen, abandonnee, vervallen,
  desistencia, rezygnacja, torolve
failed: >-
  failed, failure, payment failed, payment error, declined, denied, rejected, refused, fraud, fehlgeschlagen, abgelehnt, echoue, echouee,
  echec, refuse, refusee, erreur de paiement, fallido, fallida, rechazado, rechazada, fallito, non riuscito, rifiutato, falhou, falha,
  recusado, mislukt, geweigerd, nieudane, odrzucone, misslyckad, misslyckades, nekad, 失敗, denegado, denegada, negado, negada, fail, error, decline, reject, unsuccessful, fehler, erreur, errore, erro, fout, blad, fel, bounced
# The order was paid back.
refunded: >-
  refunded, returned, returned to seller, reversed, charged back, restocked, erstattet, ruckerstattet, rueckerstattet, zuruckerstattet,
  retourniert, rembourse, remboursee, retourne, retournee, reembolsado, reembolsada, devuelto, devuelta, rimborsato, rimborsata, restituito,
  devolvido, estornado, terugbetaald, geretourneerd, gerestitueerd, zwrocone, zwrocono, zwrocony, aterbetald, aterbetalad, returnerad,
  refunderet, refundert, iade edildi, возвращен*, 返金済*, 已退款, credited, gutgeschrieben, gecrediteerd, krediterad
partly refunded: >-
  partially refunded, partly refunded, partial refund, part refunded, teilweise erstattet, teilerstattet, teilerstattung,
  partiellement rembourse*, rembourse partiellement, remboursement partiel, parcialmente reembolsad*, reembolsado parcialmente,
  reembolso parcial, parzialmente rimborsat*, rimborsato parzialmente, rimborso parziale, gedeeltelijk terugbetaald, deels terugbetaald,
  czesciowo zwrocon*, delvis aterbetal*, estorno parcial, zwrot czesciowy, delretur, partially returned
# The row is money that was paid back.
refund: >-
  refund, return, credit, credit note, credit memo, payment refund, sales return, chargeback, gutschrift, retoure, erstattung,
  ruckerstattung, rueckerstattung, ruckgabe, rueckgabe, remboursement, retour, avoir, devolucion, reembolso, abono, nota de credito, reso,
  rimborso, nota di credito, devolucao, estorno, terugbetaling, creditnota, creditfactuur, restitutie, zwrot, korekta, retur, aterbetalning,
  kreditnota, iade, возврат, 返品, 返金, 退款, 退货, reversal, rma, rechnungskorrektur, faktura korygujaca, aterkop, factura rectificativa
skip: >-
  test, testing, testbestellung, sandbox, prueba, teste, essai, payout, transfer, withdrawal, wishlist, add to wishlist, fav, favorite,
  search, login, begin checkout, session start, testowe, testowy, testorder, testordre, testkauf, de prueba, prova, proef, testes, testkop
view: >-
  view, viewed, page view, pv, detail, detail view, click, ansicht, aufruf, seitenaufruf, produktansicht, angesehen, vue, consultation,
  vista, visita, visualizacion, visualizzazione, visualizacao, weergave, bekeken, wyswietlenie, visning, просмотр, 閲覧, 浏览
cart_add: >-
  cart, add to cart, added to cart, cart add, add cart, add to basket, basket, warenkorb, in den warenkorb, panier, ajout panier,
  ajout au panier, carrito, anadir al carrito, carrello, aggiunta al carrello, carrinho, winkelwagen, winkelmand, koszyk, varukorg, корзина,
  カート, 加购
cart_remove: remove from cart, removed from cart, cart remove, remove cart, remove from basket, aus dem warenkorb, retrait panier
"yes": "true, t, yes, y, 1, 1 0, x, o, s, ja, j, wahr, oui, vrai, si, verdadero, vero, sim, verdadeiro, waar, tak, sant, evet, ano, да, はい, 是, subscribed"
"no": "false, f, no, n, 0, 0 0, nein, falsch, non, faux, falso, nao, nee, onwaar, nie, nej, nei, falskt, hayir, ne, нет, いいえ, 否, unsubscribed, not subscribed"
# Further values of a column of consent.
granted: "on, opt in, opted in, granted, accepted, agreed, confirmed"
refused: "off, never subscribed, opt out, opted out, denied, declined, refused, revoked, withdrawn, pending, redacted, invalid, cleaned"
# A customer's ID that stands for nobody.
nobody: >-
  0, 0 0, guest, guest customer, guest user, guest checkout, anonymous, anon, anonym*, unknown, walk in*, cash, cash customer, cash sale,
  no customer, na, not available, gast, gastkunde, laufkunde, laufkundschaft, barverkauf, unbekannt, invite, inconnu, client de passage,
  invitado, anonim*, desconocido, consumidor final, publico en general, ospite, convidado, visitante, onbekend, gosc, gaest, gaste,
  non member, unregistered, niezarejestrowany, client anonyme, cliente anonimo, comptoir, publico general, cliente occasionale, passant,
  klient detaliczny, kontantkund
# Ways to sell, pay and ship, which are no states.
channel: >-
  online, offline, web, website, webshop, app, mobile, pos, store, in store, shop, retail, wholesale, phone, marketplace, dine in, take out,
  takeaway, to go, delivery, pickup, drive thru, standard, express, subscription, b2b, b2c, in person, cash, card, debit, physical, digital,
  dhl, ups, fedex, usps, dpd, gls, hermes, royal mail, visa, mastercard, amex, paypal, klarna, stripe
