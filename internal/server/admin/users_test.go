package admin

import (
	"cmp"
	"strings"
	"testing"

	"chronik/internal/base/api"
	"chronik/internal/base/testkit"
	"chronik/internal/client/adminapi"
)

func TestACLParameters(t *testing.T) {
	const refused = ""
	for query, want := range map[string]string{
		"user=a&right=Read:Topic:t&right=read:group:x:y":   "Allow User:a Read Topic t, Allow User:a Read Group x:y",
		"user=User:a&right=All:Topic:t&prefix=true":        "Allow User:a All Topic t (prefix)",
		"user=*&right=Alter:Cluster&prefix=true&deny=true": "Deny User:* Alter Cluster kafka-cluster",
		"user=a&right=Write:TransactionalId:*&host=::1":    "Allow User:a Write TransactionalId * from ::1",
		"principal=Group:a&right=Read:Topic:t":             "Allow Group:a Read Topic t",
		"user=Group:a&right=Read:Topic:t":                  "Allow User:Group:a Read Topic t",
		"user=a&right=Read:Group:g*&literal=true":          "Allow User:a Read Group g*",
		"user=a&right=Read:Topic:pay*&deny=true":           refused,
		"principal=a&right=Read:Topic:t":                   refused,
		"principal=Group:a&user=a&right=Read:Topic:t":      refused,
		"right=Read:Topic:t":                               refused,
		"user=a":                                           refused,
		"user=a&right=Read":                                refused,
		"user=a&right=Any:Topic:t":                         refused,
		"user=a&right=Write:Group:g":                       refused,
		"user=a&right=Read:Topic":                          refused,
		"user=a&right=Read:Topic:*&prefix=true":            refused,
		"user=a&right=Read:Topic:t&host=db":                refused,
		"user=a&right=Read:Topic:t&deny=yes":               refused,
	} {
		var req adminapi.CreateACLs
		parseErr := adminapi.Parse(post("/v1/acls?"+query, ""), &req)
		acls, err := aclsOf(req.ACLs, req.Deny, req.Literal)
		err = cmp.Or(parseErr, err)
		var texts []string
		for i := range acls {
			texts = append(texts, acls[i].String())
		}
		if want == refused {
			testkit.WantErr(t, err, api.ErrInput)
			testkit.GoldenErr(t, query, err)
		} else if got := strings.Join(texts, ", "); got != want {
			t.Errorf("%s: %q, %v; want %s", query, got, err, want)
		}
	}
}
