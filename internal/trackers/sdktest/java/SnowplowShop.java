import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import com.snowplowanalytics.snowplow.tracker.Snowplow;
import com.snowplowanalytics.snowplow.tracker.Subject;
import com.snowplowanalytics.snowplow.tracker.Tracker;
import com.snowplowanalytics.snowplow.tracker.events.Event;
import com.snowplowanalytics.snowplow.tracker.events.PageView;
import com.snowplowanalytics.snowplow.tracker.events.SelfDescribing;
import com.snowplowanalytics.snowplow.tracker.events.Structured;
import com.snowplowanalytics.snowplow.tracker.payload.SelfDescribingJson;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

import static java.nio.charset.StandardCharsets.UTF_8;

/** A shop's server with Snowplow's SDK. Each line of standard input is one thing that a customer does. */
public class SnowplowShop {
    public static void main(String[] args) throws Exception {
        // CONNECT

        var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line; (line = in.readLine()) != null; ) {
            var step = JsonParser.parseString(line).getAsJsonObject();
            var who = new Subject();
            if (step.has("user")) who.setUserId(step.get("user").getAsString());
            if (step.has("guest")) who.setDomainUserId(step.get("guest").getAsString());
            var context = products(step);
            Event event = switch (step.get("do").getAsString()) {
                case "login" -> Structured.builder().category("account").action("login").subject(who).build();
                case "page" -> PageView.builder().pageUrl(step.get("url").getAsString()).subject(who).build();
                case "view" -> action("product_view", context, who);
                case "add" -> action("add_to_cart", context, who);
                case "order" -> {
                    context.add(entity("transaction", "1-0-0", Map.of(
                        "transaction_id", step.get("order").getAsString(),
                        "revenue", step.get("paid").getAsDouble(),
                        "discount_amount", step.get("discount").getAsDouble(),
                        "currency", "EUR",
                        "payment_method", "card")));
                    yield action("transaction", context, who);
                }
                case "refund" -> action("refund", List.of(entity("refund", "1-0-0", Map.of(
                    "transaction_id", step.get("order").getAsString(),
                    "refund_amount", step.get("repaid").getAsDouble(),
                    "currency", "EUR"))), who);
                default -> throw new IllegalArgumentException(line);
            };
            tracker.track(event);
        }

        // END
    }

    static Event action(String type, List<SelfDescribingJson> context, Subject who) {
        return SelfDescribing.builder()
            .eventData(entity("snowplow_ecommerce_action", "1-0-2", Map.of("type", type)))
            .customContext(context)
            .subject(who)
            .build();
    }

    static SelfDescribingJson entity(String name, String version, Map<String, Object> data) {
        return new SelfDescribingJson("iglu:com.snowplowanalytics.snowplow.ecommerce/" + name + "/jsonschema/" + version, data);
    }

    static List<SelfDescribingJson> products(JsonObject step) {
        var all = new ArrayList<SelfDescribingJson>();
        if (!step.has("items")) return all;
        for (JsonElement e : step.getAsJsonArray("items")) {
            var item = e.getAsJsonObject();
            var product = new HashMap<String, Object>();
            product.put("id", item.get("product").getAsString());
            if (!item.get("price").isJsonNull()) product.put("price", item.get("price").getAsDouble());
            product.put("quantity", item.get("quantity").getAsInt());
            product.put("currency", "EUR");
            all.add(entity("product", "1-0-0", product));
        }
        return all;
    }
}
