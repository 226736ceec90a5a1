package features

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"footfall/actors/audiences/expression"
	"footfall/cmd/footfall/internal/cli"
	"footfall/inference"
	"footfall/internal/warehouse/export"
)

// FindCheckout returns the working directory or the parent of this binary's folder, whichever has
// the Python package training; "" if neither has it.
func FindCheckout() string {
	roots := []string{"."}
	if self, err := os.Executable(); err == nil {
		roots = append(roots, filepath.Join(filepath.Dir(self), ".."))
	}
	for _, root := range roots {
		if _, err := os.Stat(filepath.Join(root, "training", "__main__.py")); err == nil {
			return root
		}
	}
	return ""
}

// readConfig reads the expression features from --config, by default from the checkout's
// configuration.
func (f *Options) readConfig() error {
	if f.config == "" {
		root := FindCheckout()
		if root == "" {
			return nil
		}
		f.config = filepath.Join(root, "training", "config.yaml")
	}
	text, err := os.ReadFile(f.config)
	if err != nil {
		return fmt.Errorf("--config: %w", err)
	}
	if f.Expressions, err = inference.ParseExpressionFeatures(text); err != nil {
		return fmt.Errorf("%s: %w", f.config, err)
	}
	return nil
}

// loadExpressions compiles the expression features, and has load read the data that they need.
func (f *Options) loadExpressions(ctx context.Context, source string, load func(context.Context, *expression.Features) (export.Expressions, error)) (export.Expressions, error) {
	if f.format == "lifetimes" {
		return export.Expressions{}, nil
	}
	compiled, err := expression.CompileFeatures(f.Expressions.Keys())
	if err != nil {
		return export.Expressions{}, err
	}
	e, err := load(ctx, compiled)
	if err == nil && compiled.UsesCatalogue() && e.Catalogue.Len() == 0 {
		err = errors.New("a feature filters orders by category or brand, but " + source + " has no products: " +
			"load them into a node with 'footfall import', and export its warehouse after warehouse.interval; or filter by department or product")
	}
	return e, err
}

// constantFinder is a writer that notices expression features with one value in all rows. That is
// how a mistyped name of an event, a product or an attribute shows.
type constantFinder struct {
	export.Writer
	first  []float32
	varies []bool
}

func (c *constantFinder) Write(rows []export.Row) error {
	for i := range rows {
		if c.varies == nil {
			c.first, c.varies = rows[i].Expressions, make([]bool, len(rows[i].Expressions))
		}
		for k, v := range rows[i].Expressions {
			c.varies[k] = c.varies[k] || v != c.first[k]
		}
	}
	return c.Writer.Write(rows)
}

// warn prints a warning for each constant feature.
func (c *constantFinder) warn(app *cli.App, defined inference.ExpressionFeatures) {
	for i, varies := range c.varies {
		if !varies {
			fmt.Fprintf(app.Err, "footfall: warning: %s is %v in every row: check the names in %s, and that its events are dated before the rows\n",
				defined[i].Name, c.first[i], defined[i].Expression)
		}
	}
}
