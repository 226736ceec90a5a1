# The audiences that every shop has from the start. None of them needs a trained model. A saved audience, or one of audiences.file, with the same name replaces
# the one here.
#
# Periods that say when a customer is late, and all amounts, follow the shop: see `footfall shop`. The API fills in the placeholders of the descriptions.
# The few fixed periods say how soon a message has to follow an event, which is the same in any shop.
audiences:
  - name: about_to_leave
    title: About to leave
    description: >-
      The regular customers who are least likely to come back within {{horizon}}, and have been away for {{cycle}} to {{horizon 2}}.
      Those with the most money at stake come first. Write to them now.
    where: shopping_days >= 4 && return_probability < shop_return_threshold && since(purchase) > days(cycle_days) && since(purchase) < days(2 * horizon_days)
    stay: shopping_days >= 4 && return_probability < shop_return_threshold + 0.03 && since(purchase) > days(cycle_days) && since(purchase) < days(2 * horizon_days)
    order: money_at_stake

  - name: overdue
    title: Later than usual
    description: Regular customers who have been away for more than two and a half times their usual time. A reminder may be enough.
    where: shopping_days >= 4 && overdue > 2.5 && (overdue < 5 || since(purchase) < days(3 * horizon_days))

  - name: spending_falls
    title: Spends much less
    description: Regular customers who still come, but spent less than a third of their usual amount in the last {{horizon}}.
    where: shopping_days >= 4 && spend_trend < 0.33 && since(purchase) < days(horizon_days)
    stay: shopping_days >= 4 && spend_trend < 0.5 && since(purchase) < days(horizon_days)

  - name: big_spender_back
    title: Big spender is back
    description: >-
      Customers who had spent as much as the top fifth of all buyers ({{top_spend}}), and have just bought again after a break:
      of {{horizon}} or more, or half as long if that is unusual for them. Welcome them back.
    where: >-
      since(purchase) < days(7) && spend - last_basket >= shop_top_spend &&
      (gap_before_last >= horizon_days || gap_before_last >= horizon_days / 2 && gap_before_last > 2 * usual_gap)

  - name: first_order
    title: First order
    description: New customers in the week after their first order. Welcome them, and make the second order easy.
    where: purchases == 1 && since(purchase) < days(7)
    reentry: once

  - name: unusual_basket
    title: Far above the usual basket
    description: Customers whose last order was three times as large as their usual one. There may be an occasion, or a mistake.
    where: purchases >= 4 && last_basket > 3 * usual_basket && since(purchase) < days(3)

  - name: new_department
    title: New department
    description: Customers who have just bought in a department that none of their recent orders had. Show them more of it.
    where: new_departments >= 1 && since(purchase) < days(3)

  - name: likely_to_buy
    title: Likely to buy
    description: The frequent customers who are most likely to buy within {{horizon}}. They need no discount.
    where: shopping_days >= 4 && usual_gap <= cycle_days && return_probability > shop_likely_threshold
    stay: shopping_days >= 4 && return_probability > shop_likely_threshold - 0.03

  - name: cart_abandoned
    title: Cart filled, no order
    description: Customers who put something into the cart more than two hours ago, and have neither ordered nor emptied it since.
    where: cart_items > 0 && since(cart_add) >= hours(2) && since(cart_add) < days(3)

  - name: one_time_buyer
    title: Bought once, worth a reminder
    description: >-
      Customers who bought only once, for at least the shop's typical order ({{order_value}}), between {{cycle}} and {{horizon 3}} ago.
      Their second order is due: remind them.
    where: shopping_days == 1 && spend >= shop_order_value && since(purchase) >= days(cycle_days) && since(purchase) < days(3 * horizon_days)

  - name: two_orders_then_nothing
    title: Two or three orders, then nothing
    description: Customers who bought on two or three days and have not come back for {{horizon}}. They were close to becoming regular customers.
    where: shopping_days >= 2 && shopping_days <= 3 && since(purchase) >= days(horizon_days) && since(purchase) < days(3 * horizon_days)

  - name: looking_again
    title: Looks around again
    description: Former customers who have visited the shop's pages today, {{horizon}} or longer after their last order.
    where: purchases >= 1 && since(purchase) >= days(horizon_days) && since(page_view) < hours(24)

  - name: discount_hunter
    title: Buys at a discount
    description: Regular customers who have saved more than 30% of the regular prices, and have bought in the last {{horizon 3}}. Offers reach them best.
    where: shopping_days >= 4 && discount / (spend + discount) > 0.3 && since(purchase) < days(3 * horizon_days)
    stay: shopping_days >= 4 && discount / (spend + discount) > 0.25 && since(purchase) < days(3 * horizon_days)
