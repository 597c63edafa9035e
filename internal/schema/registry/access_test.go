package registry

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"chronik/internal/security/acl"
)

// writes has a request that changes something for each route that can. The subject "a" has one version before it.
var writes = map[string]string{
	"POST /subjects/{a}/versions":       post("b", `"long"`),
	"DELETE /subjects/{s}":              "DELETE /subjects/a",
	"DELETE /subjects/{s}/versions/{n}": "DELETE /subjects/a/versions/1",
	"PUT /config/{s?}":                  `PUT /config/a {"compatibility":"NONE"}`,
	"DELETE /config/{s?}":               "DELETE /config/a",
	"PUT /mode/{s?}":                    `PUT /mode/a {"mode":"READONLY"}`,
	"DELETE /mode/{s?}":                 "DELETE /mode/a",
	"PUT /chronik/writer":               `PUT /chronik/writer {"writer":"` + writerProducers + `"}`,
}

// eachWrite runs a test for each route that changes something. Its user has all permissions.
func eachWrite(t *testing.T, test func(s *scene, request string)) {
	questions := []string{
		"POST /subjects/{a}", "POST /compatibility/subjects/{a}/versions",
		"POST /compatibility/subjects/{a}/versions/{n}", "POST " + ClaimsPath,
	}
	for _, r := range routes {
		if strings.HasPrefix(r.pattern, "GET ") || slices.Contains(questions, r.pattern) {
			continue
		}
		t.Run(r.pattern, func(t *testing.T) {
			if writes[r.pattern] == "" {
				t.Fatal("add a request to writes, or the route to questions")
			}
			runScene(t, func(s *scene) {
				s.takeOver()
				s.expect(post("a", `"int"`), id(1))
				s.ask(`PUT /config/a {"compatibility":"FULL"}`)
				s.ask(`PUT /mode/a {"mode":"READWRITE"}`)
				s.user, s.cluster.audit = "anna", nil
				for op := acl.Read; op <= acl.AlterConfigs; op++ {
					for _, name := range []string{"a", "b", acl.ClusterName} {
						s.cluster.rights = append(s.cluster.rights, "anna "+op.String()+" "+name)
					}
				}
				test(s, writes[r.pattern])
			})
		})
	}
}

func TestStaleACLsAuthorizeNoWrite(t *testing.T) { // rule A29
	eachWrite(t, func(s *scene, request string) {
		end := s.log.HighWatermark()
		s.cluster.confirm = func() error { return errors.New("no majority") }
		s.expect(request, "50004 no majority")
		s.cluster.confirm = func() error { return acl.ErrCredentialsRevoked }
		s.expect(request, "40101 deleted")
		s.cluster.confirm = func() error {
			s.cluster.rights = nil
			return nil
		}
		s.expect(request, "40301 <golden>")
		if s.log.HighWatermark() != end {
			s.t.Error("the request has written")
		}
	})
}

// Serializers register the same schema at each start, which must work while the metadata has no majority.
func TestKnownSchemaNeedsNoConfirmation(t *testing.T) {
	runScene(t, func(s *scene) {
		s.takeOver()
		s.expect(post("a", `"int"`), id(1))
		s.cluster.confirm = func() error { return errors.New("no majority") }
		s.expect(post("a", `"int"`), id(1))
	})
}

func TestEveryWriteIsAudited(t *testing.T) { // rule A31
	t.Run("done", func(t *testing.T) {
		eachWrite(t, func(s *scene, request string) {
			s.ask(request)
			if got := s.cluster.audit; len(got) != 1 || strings.HasSuffix(got[0], "(unknown)") {
				s.t.Errorf("the audit log has %q", got)
			}
		})
	})
	t.Run("unknown", func(t *testing.T) {
		eachWrite(t, func(s *scene, request string) {
			s.hold()
			s.ask(request) // it times out
			s.r.Close()
			synctest.Wait()
			s.release()
			if got := s.cluster.audit; len(got) != 1 || !strings.HasSuffix(got[0], "(unknown)") {
				s.t.Errorf("the audit log has %q", got)
			}
		})
	})
}
