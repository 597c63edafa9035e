package kafka

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"chronik/internal/base/ident"
	"chronik/internal/base/task"
	"chronik/internal/cluster/metadata"
	"chronik/internal/security/acl"
	"chronik/internal/security/audit"
	"chronik/internal/server/wire"
)

// WriteTxnMarkers: versions 0 to 2. In Kafka, coordinators send this request, and kafka-transactions.sh ends hanging
// transactions with it. Here only a coordinator decides how a transaction ends. So the partitions ask their
// coordinators, and a transaction that is over ends. One that goes on stays open: the answer is INVALID_TXN_STATE.
//
//	v1  flexible
//	v2  the transaction's version, which has no meaning here

// markersWait bounds the time in which the coordinators answer.
const markersWait = 2 * time.Second

// markedPartition is a partition that this node leads.
type markedPartition struct {
	p Partition
	// open has the producers of the request. It is true for those that have an open transaction in the partition.
	open map[int64]bool
}

// look updates open and reports whether there is an open transaction.
func (m *markedPartition) look() bool {
	for id := range m.open {
		m.open[id] = false
	}
	found := false
	for _, known := range m.p.Producers() {
		if _, asked := m.open[known.ID]; asked && known.FirstOffset >= 0 {
			m.open[known.ID], found = true, true
		}
	}
	return found
}

func writeTxnMarkers(
	h *txnRequests, ctx context.Context, r *wire.Request, req *kmsg.WriteTxnMarkersRequest,
) kmsg.Response {
	var refused error
	if !h.has(r.Client(), acl.ClusterAction, acl.Cluster, acl.ClusterName) {
		refused = h.authorizeCluster(r)
	}
	led := map[ident.RaftGroupID]*markedPartition{}
	if refused == nil {
		led = h.markedPartitions(req)
		h.awaitMarkers(ctx, led)
	}
	resp := req.ResponseKind().(*kmsg.WriteTxnMarkersResponse)
	img := h.cluster.Image()
	for i := range req.Markers {
		m := &req.Markers[i]
		rm := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, topic := range m.Topics {
			rt := kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: topic.Topic}
			for _, n := range topic.Partitions {
				err := refused
				if err == nil {
					err = markerOutcome(led, img.TopicPartition(topic.Topic, n), m.ProducerID)
					h.audit(r.Client(), markerChange(topic.Topic, n, m.ProducerID, err))
				}
				rt.Partitions = append(rt.Partitions,
					kmsg.WriteTxnMarkersResponseMarkerTopicPartition{Partition: n, ErrorCode: h.code(r.Key, err)})
			}
			rm.Topics = append(rm.Topics, rt)
		}
		resp.Markers = append(resp.Markers, rm)
	}
	return resp
}

// markerChange describes the request for one partition in the audit log.
func markerChange(topic string, partition int32, producer int64, err error) change {
	return change{
		api: kmsg.WriteTxnMarkers, resource: audit.Topic, name: topic, err: err,
		text:     fmt.Sprintf("end the transaction of producer %d in %s-%d", producer, topic, partition),
		frequent: err != nil, // a request can name any number of partitions that are not led here
	}
}

// markerOutcome returns nil if the producer has no open transaction in a partition. mp is nil if there is no such
// partition.
func markerOutcome(led map[ident.RaftGroupID]*markedPartition, mp *metadata.Partition, producer int64) error {
	if mp == nil {
		return kerr.UnknownTopicOrPartition
	}
	at := led[mp.RaftGroup]
	switch {
	case at == nil:
		return kerr.NotLeaderForPartition
	case at.open[producer]:
		return kerr.InvalidTxnState
	}
	return nil
}

// markedPartitions returns the partitions of the request that this node leads.
func (h *txnRequests) markedPartitions(req *kmsg.WriteTxnMarkersRequest) map[ident.RaftGroupID]*markedPartition {
	img, led := h.cluster.Image(), map[ident.RaftGroupID]*markedPartition{}
	for i := range req.Markers {
		for _, topic := range req.Markers[i].Topics {
			for _, n := range topic.Partitions {
				mp := img.TopicPartition(topic.Topic, n)
				if mp == nil {
					continue
				}
				if led[mp.RaftGroup] == nil {
					_, p, err := h.leader(img.Topic(topic.Topic), n)
					if err != nil {
						continue
					}
					led[mp.RaftGroup] = &markedPartition{p, map[int64]bool{}}
				}
				led[mp.RaftGroup].open[req.Markers[i].ProducerID] = true
			}
		}
	}
	return led
}

// awaitMarkers asks the coordinators, and waits until no transaction of the request is open, at most for markersWait.
func (h *txnRequests) awaitMarkers(ctx context.Context, led map[ident.RaftGroupID]*markedPartition) {
	ctx, cancel := context.WithTimeout(ctx, markersWait)
	defer cancel()
	for asked := false; ; asked = true {
		open := false
		for _, m := range led {
			open = m.look() || open
		}
		if !open {
			return
		}
		if !asked {
			h.txns.AskAbout(ctx, 0)
		}
		if !task.Sleep(ctx, 20*time.Millisecond) {
			return
		}
	}
}
