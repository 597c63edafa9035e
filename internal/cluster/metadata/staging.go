package metadata

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"chronik/internal/base/ident"
	"chronik/internal/cluster/feature"
)

// ErrOriginalAddress reports that a staging cluster was given an address of the cluster that it was copied from.
var ErrOriginalAddress = errors.New("an address of the original of this staging cluster")

// Original is what a staging cluster knows of the cluster that it was copied from (decision 65).
type Original struct {
	// Addresses are those that its nodes had registered, in lower case and in order.
	Addresses []string `json:"addresses"`
}

// Check returns ErrOriginalAddress for the first of some addresses that the original has. o may be nil.
func (o *Original) Check(addrs ...string) error {
	for _, addr := range addrs {
		if o != nil && slices.Contains(o.Addresses, strings.ToLower(addr)) {
			return fmt.Errorf("%s is %w", addr, ErrOriginalAddress)
		}
	}
	return nil
}

// IsStaging reports whether the cluster is a staging cluster.
func (i *Image) IsStaging() bool { return ident.IsStaging(i.ClusterID) }

// AncestorsToCopy returns the ancestors whose remote segments the cluster copies. A staging cluster only reads them.
func (i *Image) AncestorsToCopy() []string {
	if i.IsStaging() {
		return nil
	}
	return i.Tiers.Ancestors
}

// AsOriginal returns the Original of a staging cluster that is made from this Image. A staging cluster hands on its own
// Original, so that a recovery of it keeps its addresses.
func (i *Image) AsOriginal() *Original {
	if i.IsStaging() {
		return i.Original
	}

	var all []string
	for _, b := range i.Brokers() {
		all = append(all, b.addresses()...)
	}
	for k := range all {
		all[k] = strings.ToLower(all[k])
	}
	slices.Sort(all)
	return &Original{Addresses: slices.DeleteFunc(slices.Compact(all), namesNoHost)}
}

func (b *Broker) addresses() []string {
	all := []string{b.KafkaAddr(), b.RaftAddr, b.AdminAddr}
	for _, l := range b.Listeners {
		all = append(all, net.JoinHostPort(l.Host, strconv.Itoa(int(l.Port))))
	}
	return all
}

// namesNoHost reports whether an address is empty, or stands for all interfaces of any machine.
func namesNoHost(addr string) bool {
	host, _, _ := net.SplitHostPort(addr) // host is empty after an error
	return host == "" || net.ParseIP(host).IsUnspecified()
}

// refuseOriginal keeps a staging cluster from sending its nodes, clients and commands to its original.
func (w *work) refuseOriginal(b *Broker) *Error {
	if err := w.img.Original.Check(b.addresses()...); err != nil {
		return ErrInvalidRequest.with("node %d: %v", b.Node, err)
	}
	return nil
}

// stage removes what the Image of a new staging cluster would do to other clusters. It also ends a held upgrade,
// because older releases would run the cluster as an ordinary one.
func (w *work) stage(original *Original) {
	w.img.Original = original
	for _, m := range w.img.Mirrors() {
		_ = w.deleteMirror(&DeleteMirror{Name: m.Name}) // it fails only for an unknown name
	}
	if w.img.quotaHold() != nil {
		w.alterQuotas(HoldAsQuota(nil)) // a removal cannot fail
	}
	w.img.ClusterVersion = ClusterVersion{Version: max(w.img.ClusterVersion.Version, feature.Staging.Since())}
}
