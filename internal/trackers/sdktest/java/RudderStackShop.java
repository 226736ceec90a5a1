import com.google.gson.JsonElement;
import com.google.gson.JsonObject;
import com.google.gson.JsonParser;
import com.rudderstack.sdk.java.analytics.RudderAnalytics;
import com.rudderstack.sdk.java.analytics.messages.IdentifyMessage;
import com.rudderstack.sdk.java.analytics.messages.MessageBuilder;
import com.rudderstack.sdk.java.analytics.messages.PageMessage;
import com.rudderstack.sdk.java.analytics.messages.TrackMessage;
import java.io.BufferedReader;
import java.io.InputStreamReader;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.List;
import java.util.Map;

import static java.nio.charset.StandardCharsets.UTF_8;

/** A shop's server with RudderStack's SDK. Each line of standard input is one thing that a customer does. */
public class RudderStackShop {
    public static void main(String[] args) throws Exception {
        // CONNECT

        var in = new BufferedReader(new InputStreamReader(System.in, UTF_8));
        for (String line; (line = in.readLine()) != null; ) {
            var step = JsonParser.parseString(line).getAsJsonObject();
            MessageBuilder<?, ?> message = switch (step.get("do").getAsString()) {
                case "login" -> IdentifyMessage.builder().traits(Map.of("city", step.get("city").getAsString()));
                case "page" -> PageMessage.builder("Teas").properties(Map.of("url", step.get("url").getAsString()));
                case "view" -> TrackMessage.builder("Product Viewed").properties(products(step).get(0));
                case "add" -> TrackMessage.builder("Product Added").properties(products(step).get(0));
                case "order" -> TrackMessage.builder("Order Completed").properties(Map.of(
                    "order_id", step.get("order").getAsString(),
                    "subtotal", step.get("paid").getAsDouble(),
                    "discount", step.get("discount").getAsDouble(),
                    "shipping", 4.9,
                    "total", step.get("paid").getAsDouble() + 4.9,
                    "currency", "EUR",
                    "products", products(step)));
                case "refund" -> TrackMessage.builder("Order Refunded").properties(Map.of(
                    "order_id", step.get("order").getAsString(), "total", step.get("repaid").getAsDouble(), "currency", "EUR"));
                default -> throw new IllegalArgumentException(line);
            };
            if (step.has("user")) message.userId(step.get("user").getAsString());
            if (step.has("guest")) message.anonymousId(step.get("guest").getAsString());
            analytics.enqueue(message);
        }

        // END
    }

    static List<Map<String, Object>> products(JsonObject step) {
        var all = new ArrayList<Map<String, Object>>();
        for (JsonElement e : step.getAsJsonArray("items")) {
            var item = e.getAsJsonObject();
            var product = new HashMap<String, Object>();
            product.put("product_id", item.get("product").getAsString());
            if (!item.get("price").isJsonNull()) product.put("price", item.get("price").getAsDouble());
            product.put("quantity", item.get("quantity").getAsInt());
            all.add(product);
        }
        return all;
    }
}
