// Renders each line of the standard input with Go's text/template and Sprig, for the data of data/v2.yaml.
package main

import (
	"bufio"
	"fmt"
	"os"
	"strings"
	"text/template"

	"github.com/Masterminds/sprig/v3"
)

type reference struct{ Host, Repository, Tag, Digest string }

func (r reference) String() string { return r.Host + "/" + r.Repository + ":" + r.Tag }

type named struct{ Name string }

type component struct {
	Name, Version     string
	Provider          named
	Labels, Resources []named
}

func main() {
	data := struct {
		OCIResources map[string]reference
		Component    component
	}{
		map[string]reference{
			"chart": {"r.example", "charts/web", "1.0.0", ""},
			"image": {"images.example:5000", "acme/web", "v2", ""},
		},
		component{"acme.example/web", "1.0.0", named{"acme"}, nil, []named{{"chart"}, {"image"}, {"values"}}},
	}
	functions := sprig.TxtFuncMap()
	delete(functions, "env")
	functions["toJSON"] = functions["toJson"]
	for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
		var result strings.Builder
		parsed, err := template.New("values").Option("missingkey=error").Funcs(functions).Parse(lines.Text())
		if err != nil || parsed.Execute(&result, data) != nil {
			fmt.Println("error")
		} else {
			fmt.Println(result.String())
		}
	}
}
