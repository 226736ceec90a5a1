package docs_test

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/reflect/protoregistry"

	"footfall/internal/api/access"
)

// openAPI is the part of an OpenAPI 2 document that the reference shows.
type openAPI struct {
	Paths       map[string]map[string]operation
	Definitions map[string]schema
}

type operation struct {
	OperationID, Summary, Description string
	Parameters                        []parameter
	Responses                         map[string]struct{ Schema schema }
}

type parameter struct {
	schema
	Name, In string
	Schema   schema // of the body
}

type schema struct {
	Ref                              string `json:"$ref"`
	Type, Format, Title, Description string
	Enum                             []string
	Items, AdditionalProperties      *schema
	Properties                       map[string]schema
}

// rpc is a gRPC method that clients may call.
type rpc struct {
	service, method, comment string
	role                     access.Role
}

// generateAPI lists the calls and types of a node's /openapi.json, and the other gRPC methods.
func generateAPI(t *testing.T) string {
	rpcs := readRPCs(t)
	t.Chdir(t.TempDir())
	status, body := startNode(t, "shards: 1\nnode: {name: docs}\n").get(t, "/openapi.json")
	require.Equal(t, http.StatusOK, status)
	var doc openAPI
	require.NoError(t, json.Unmarshal([]byte(body), &doc))

	w := &apiWriter{definitions: doc.Definitions, linked: map[string]bool{}}
	w.WriteString("## HTTP calls\n")
	for _, path := range slices.Sorted(maps.Keys(doc.Paths)) {
		for _, method := range slices.Sorted(maps.Keys(doc.Paths[path])) {
			op := doc.Paths[path][method]
			name := op.OperationID[strings.Index(op.OperationID, "_")+1:]
			w.writeCall(t, strings.ToUpper(method), path, op, rpcs[name])
			delete(rpcs, name)
		}
	}
	w.WriteString("## Other gRPC calls\n| call | role | description |\n|---|---|---|\n")
	for _, name := range slices.Sorted(maps.Keys(rpcs)) {
		r := rpcs[name]
		fmt.Fprintf(w, "| `%s/%s` | `%s` | %s |\n", r.service, r.method, r.role, inline(r.comment))
	}
	w.WriteString("\n## Types\n")
	w.writeTypes()
	return w.String()
}

// readRPCs returns the public gRPC methods by name, with their comments from the proto files.
func readRPCs(t *testing.T) map[string]rpc {
	t.Helper()
	services := regexp.MustCompile(`(?ms)^service (\w+) \{$(.*?)^\}`)
	methods := regexp.MustCompile(`((?: *//.*\n)*) *rpc (\w+)`)
	rpcs := map[string]rpc{}
	for _, file := range glob(t, root+"/messages/proto/footfall/v1/*.proto") {
		for _, service := range services.FindAllStringSubmatch(read(t, file), -1) {
			for _, m := range methods.FindAllStringSubmatch(service[2], -1) {
				role, ok := access.RoleOfMethod("/footfall.v1." + service[1] + "/" + m[2])
				require.True(t, ok, "%s has no role", m[2])
				if role != access.Node {
					rpcs[m[2]] = rpc{service[1], m[2], strings.ReplaceAll(m[1], " //", ""), role}
				}
			}
		}
	}
	return rpcs
}

// apiWriter writes the reference, and tracks the types that it links to.
type apiWriter struct {
	strings.Builder
	definitions map[string]schema
	linked      map[string]bool
}

// writeCall writes one HTTP call, with the fields of its body among the parameters.
func (w *apiWriter) writeCall(t *testing.T, method, path string, op operation, r rpc) {
	t.Helper()
	fmt.Fprintf(w, "### %s %s\n", method, path)
	if text := inline(op.Summary + " " + op.Description); text != "" {
		fmt.Fprintf(w, "%s\n\n", text)
	}
	role, ok := access.RoleOfRoute(method, path)
	require.True(t, ok, "%s %s has no role", method, path)
	if role != access.Tracker { // these check a write key instead
		fmt.Fprintf(w, "Role: `%s`. ", role)
	}
	if r.method != "" {
		fmt.Fprintf(w, "gRPC: `%s/%s`. ", r.service, r.method)
	}
	fmt.Fprintf(w, "Returns: %s.\n\n", w.typeOf(op.Responses["200"].Schema))

	var rows strings.Builder
	for _, p := range op.Parameters {
		body, isObject := w.definitions[definitionName(p.Schema)]
		switch {
		case isObject && p.Schema.Ref != "#/definitions/v1Event":
			for _, name := range w.fieldNames(definitionName(p.Schema)) {
				fmt.Fprintf(&rows, "| `%s` | body | %s\n", name, w.describe(body.Properties[name]))
			}
		case p.In == "body" && p.Schema.Ref != "":
			fmt.Fprintf(&rows, "| | body | %s\n", w.describe(p.Schema))
		case p.In == "query":
			fmt.Fprintf(&rows, "| `%s` | query | %s\n", p.Name, w.describe(p.schema))
		}
	}
	if rows.Len() > 0 {
		fmt.Fprintf(w, "| parameter | in | type | description |\n|---|---|---|---|\n%s\n", &rows)
	}
}

// writeTypes writes every type that the calls refer to, directly or through other types.
func (w *apiWriter) writeTypes() {
	sections := map[string]string{}
	for len(sections) < len(w.linked) {
		for name := range w.linked {
			s := w.definitions[name]
			var out strings.Builder
			fmt.Fprintf(&out, "### %s\n", typeName(name))
			if text := inline(s.Title + " " + s.Description); text != "" {
				fmt.Fprintf(&out, "%s\n\n", text)
			}
			out.WriteString("| field | type | description |\n|---|---|---|\n")
			for _, field := range w.fieldNames(name) {
				fmt.Fprintf(&out, "| `%s` | %s\n", field, w.describe(s.Properties[field]))
			}
			sections[typeName(name)] = out.String()
		}
	}
	for _, name := range slices.Sorted(maps.Keys(sections)) {
		w.WriteString(sections[name] + "\n")
	}
}

// bodyName matches the definition of a request's body, and captures the name of the method.
var bodyName = regexp.MustCompile(`^\w+Service(\w+)Body$`)

// fieldNames returns the fields of a definition in the order of the proto file.
func (w *apiWriter) fieldNames(definition string) []string {
	names := slices.Sorted(maps.Keys(w.definitions[definition].Properties))
	fullName := "footfall.v1." + bodyName.ReplaceAllString(typeName(definition), "${1}Request")
	message, err := protoregistry.GlobalTypes.FindMessageByName(protoreflect.FullName(fullName))
	if err != nil {
		return names // the definition is handwritten
	}
	index := map[string]int{}
	for fields, i := message.Descriptor().Fields(), 0; i < fields.Len(); i++ {
		index[string(fields.Get(i).Name())] = i
	}
	slices.SortStableFunc(names, func(a, b string) int { return index[a] - index[b] })
	return names
}

// describe returns the last two cells of a table row: the type and the description.
func (w *apiWriter) describe(s schema) string {
	return w.typeOf(s) + " | " + inline(s.Title+" "+s.Description) + " |"
}

// typeOf names the type of a schema. It links to types that have fields.
func (w *apiWriter) typeOf(s schema) string {
	switch name := definitionName(s); {
	case len(w.definitions[name].Properties) > 0:
		w.linked[name] = true
		return fmt.Sprintf("[%s](#%s)", typeName(name), strings.ToLower(typeName(name)))
	case name != "":
		return w.typeOf(w.definitions[name])
	case len(s.Enum) > 0:
		return codeList(s.Enum...)
	case s.Items != nil:
		return "list of " + w.typeOf(*s.Items)
	case s.AdditionalProperties != nil:
		return "map of " + w.typeOf(*s.AdditionalProperties)
	case s.Format == "date-time":
		return "time"
	case s.Format == "byte":
		return "base64"
	}
	return cmp.Or(s.Type, "any")
}

func definitionName(s schema) string { return strings.TrimPrefix(s.Ref, "#/definitions/") }

func typeName(definition string) string { return strings.TrimPrefix(definition, "v1") }
