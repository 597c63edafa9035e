package broker

import (
	"context"
	"errors"
	"net"
	"testing"

	"chronik/internal/cluster/metadata"
)

func TestStagingDialsNoOriginal(t *testing.T) {
	dialed := errors.New("dialed")
	via := Net{Dial: func(context.Context, string) (net.Conn, error) { return nil, dialed }}
	img := &metadata.Image{Original: &metadata.Original{Addresses: []string{"127.0.0.1:1"}}}
	dial := dialPeers(via, func() *metadata.Image { return img })

	for addr, want := range map[string]error{"127.0.0.1:1": metadata.ErrOriginalAddress, "127.0.0.1:2": dialed} {
		if _, err := dial(t.Context(), addr); !errors.Is(err, want) {
			t.Errorf("%s: %v", addr, err)
		}
	}
}
