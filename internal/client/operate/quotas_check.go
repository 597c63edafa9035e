package operate

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"strings"
	"time"

	"chronik/internal/base/api"
	"chronik/internal/client/adminapi"
	"chronik/internal/security/quota"
)

// CheckQuotaClients returns an api.ErrInput unless a quota can be for the clients that q names.
func CheckQuotaClients(q *api.Quota) error {
	switch {
	case q.User+q.ClientID+q.IP == "":
		return api.Errorf(api.ErrInput, "the quota is for no client: name a user, a client id or both, or an IP address")
	case q.IP != "" && q.User+q.ClientID != "":
		return api.Errorf(api.ErrInput, "a quota for an IP address has no user and no client id")
	}
	return nil
}

// LimitInput is the flag or parameter for a limit of a quota.
type LimitInput struct {
	// Name is Kafka's name of the limit, and Label that of the input.
	Name, Label string
	// Text is empty if the limit is not given.
	Text string
}

// ReadLimits checks the clients of q, and gives it the limits of the inputs. The error is an api.ErrInput.
func ReadLimits(q *api.Quota, inputs []LimitInput) error {
	if err := CheckQuotaClients(q); err != nil {
		return err
	}

	var labels []string
	q.Limits = map[string]float64{}
	for _, in := range inputs {
		labels = append(labels, in.Label)
		if in.Text == "" {
			continue
		}
		n, err := ParseLimit(in.Name, in.Text)
		switch {
		case err != nil:
			return api.Errorf(api.ErrInput, "%s %q: %v", in.Label, in.Text, err)
		case in.Name == quota.Connections && q.IP == "":
			return api.Errorf(api.ErrInput, "%s limits an IP address, and not a user or a client id", in.Label)
		case in.Name != quota.Connections && q.IP != "":
			return api.Errorf(api.ErrInput, "%s limits a user or a client id, and not an IP address", in.Label)
		}
		q.Limits[in.Name] = n
	}

	if len(q.Limits) == 0 {
		return api.Errorf(api.ErrInput, "no limit is given: want one of %s", strings.Join(labels, ", "))
	}
	return nil
}

// ClientsFunc lists the Kafka clients of all nodes, which Kafka's protocol cannot do.
type ClientsFunc func(context.Context, adminapi.ListClients) (adminapi.ClientList, error)

// clientsTimeout limits the search for the clients of a new quota.
const clientsTimeout = 2 * time.Second

// UnseenClientNotes returns a note if the nodes know no client of a quota, whose names may be misspelled then. There is
// none if list fails, or if its answer is incomplete.
func UnseenClientNotes(ctx context.Context, q *api.Quota, list ClientsFunc) []string {
	request := adminapi.ListClients{User: exactName(q.User), ClientID: exactName(q.ClientID), Limit: 100}
	if request.User+request.ClientID == "" {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, clientsTimeout)
	defer cancel()
	found, err := list(ctx, request)
	if err != nil || len(found.Missing) > 0 || found.Matching > len(found.Clients) {
		return nil
	}

	// The list also has the client ids that only contain the text.
	if slices.ContainsFunc(found.Clients, func(c adminapi.KafkaClient) bool {
		return standsFor(c.ClientName, cmp.Or(request.ClientID, c.ClientID))
	}) {
		return nil
	}
	return []string{
		"no node has seen " + QuotaClients(q) + " in the last ten minutes; 'chronik clients' shows the names in use",
	}
}

// standsFor reports whether an entry in the list of clients has a client id, or a pattern that matches it.
func standsFor(c adminapi.ClientName, id string) bool {
	if !c.Pattern {
		return c.ClientID == id
	}
	matches, _ := regexp.MatchString("^"+strings.ReplaceAll(regexp.QuoteMeta(c.ClientID), `\*`, ".*")+"$", id)
	return matches
}
