-- The focus of a report: the optional text parameters product, brand, category, department and store.
-- A line item is in focus if it matches all that were given, as with the filters of expressions.

CREATE MACRO has_line_focus() AS coalesce($product, $brand, $category, $department) IS NOT NULL;
CREATE MACRO has_focus() AS has_line_focus() OR $store IS NOT NULL;

CREATE VIEW focus_products AS
SELECT product_id FROM products
WHERE coalesce($brand, $category) IS NOT NULL AND ($brand IS NULL OR brand = $brand) AND ($category IS NULL OR category = $category);

-- Whether an order's store is in focus, and whether a line item is, in any store. Never NULL.
CREATE MACRO store_in_focus(store) AS $store IS NULL OR coalesce(store, '') = $store;
CREATE MACRO line_in_focus(id, line_department) AS
  ($product IS NULL OR id = $product) AND ($department IS NULL OR line_department = $department)
  AND (coalesce($brand, $category) IS NULL OR id IN (FROM focus_products));

-- The filters of expressions for the focus, such as .brand("Acme").store("7"); '' without a focus.
-- A filter may appear only once, so a row's own value replaces the focus of the same dimension:
-- focus_filter_with('brand', 'Acme'). The value '' selects the line items without a brand.
CREATE MACRO one_filter(name, given, dimension, value) AS
  orders_filter(name, CASE WHEN name = dimension THEN coalesce(value, '') ELSE given END);
CREATE MACRO focus_filter_with(dimension, value) AS
  one_filter('product', $product, dimension, value) || one_filter('brand', $brand, dimension, value)
  || one_filter('category', $category, dimension, value) || one_filter('department', $department, dimension, value)
  || one_filter('store', $store, dimension, value);
CREATE MACRO focus_filter() AS focus_filter_with('', '');

-- The focus in words, such as: brand Acme, store 7.
CREATE MACRO focus_name() AS concat_ws(', ',
  'product ' || coalesce((SELECT name FROM products WHERE product_id = $product), $product),
  'brand ' || $brand, 'category ' || $category, 'department ' || $department, 'store ' || $store);

-- How similar a name is to the wanted one. Only the same name gets 2.
CREATE MACRO name_similarity(name, wanted) AS CASE WHEN name = wanted THEN 2 ELSE jaro_winkler_similarity(lower(name), lower(wanted)) END;

-- The product in focus, unless it is in the catalogue. While this is empty, no query reads the IDs of all products.
CREATE TABLE unlisted_product AS SELECT $product AS id WHERE $product IS NOT NULL AND NOT EXISTS (FROM products WHERE product_id = $product);

CREATE TABLE node_focus_names AS
WITH sold AS (
  SELECT 'product' AS dimension, product_id AS value, $product AS wanted FROM order_lines CROSS JOIN unlisted_product WHERE $product IS NOT NULL GROUP BY product_id
  UNION ALL SELECT 'department', department, $department FROM order_lines WHERE $department IS NOT NULL GROUP BY department
  UNION ALL SELECT 'store', store_id, $store FROM orders WHERE $store IS NOT NULL GROUP BY store_id
)
SELECT dimension, value, name_similarity(value, wanted) AS similarity FROM sold WHERE value <> ''
QUALIFY row_number() OVER (PARTITION BY dimension ORDER BY similarity DESC, value) = 1;

-- A note for each value of the focus that no order and no product has, with the nearest name.
CREATE TABLE focus_notes AS
WITH known AS (
  FROM node_focus_names
  UNION ALL (
    SELECT 'product', product_id, greatest(name_similarity(product_id, $product), jaro_winkler_similarity(lower(name), lower($product))) AS similarity
    FROM products CROSS JOIN unlisted_product ORDER BY similarity DESC, product_id LIMIT 1
  )
  UNION ALL SELECT 'brand', brand, name_similarity(brand, $brand) FROM products WHERE $brand IS NOT NULL AND brand <> '' GROUP BY brand
  UNION ALL SELECT 'category', category, name_similarity(category, $category) FROM products WHERE $category IS NOT NULL AND category <> '' GROUP BY category
),
nearest AS (FROM known QUALIFY row_number() OVER (PARTITION BY dimension ORDER BY similarity DESC, value) = 1),
given(dimension, wanted) AS (
  VALUES ('brand', $brand), ('category', $category), ('department', $department), ('store', $store)
  UNION ALL SELECT 'product', id FROM unlisted_product
)
SELECT CASE WHEN dimension IN ('brand', 'category') THEN 'No product in the catalogue has the ' ELSE 'No order has the ' END
  || dimension || ' ' || quoted(wanted) || '.'
  || coalesce(' The nearest is ' || quoted(value) || coalesce(' (' || p.name || ')', '') || '.', '') AS note
FROM given LEFT JOIN nearest USING (dimension) LEFT JOIN products p ON dimension = 'product' AND p.product_id = value
WHERE wanted IS NOT NULL AND similarity IS DISTINCT FROM 2
ORDER BY dimension;
