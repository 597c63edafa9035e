package source

import (
	"context"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// This file makes the source refuse the records of producers, and only those (rule M25).
//
// Kafka applies max.message.bytes to the markers of transactions, too. So the limit is the size of a marker. A batch
// with up to 10 bytes of keys and values is no larger. But Kafka checks the size again after it has compressed a batch,
// gzip makes each batch larger than a marker, and markers are never compressed.

// The settings that close a topic, and their values.
const (
	SizeSetting  = "max.message.bytes"
	CodecSetting = "compression.type"
	markerBytes  = "78"
	closingCodec = "gzip"
	// HarmfulBytes is the limit that release 0.6.0 has set. It refuses markers.
	HarmfulBytes = "1"
)

// WithoutClosing returns the settings of a source's topic without those that have closed it.
func WithoutClosing(values map[string]Setting) map[string]Setting {
	size := values[SizeSetting]
	if !size.Own || (size.Value != markerBytes && size.Value != HarmfulBytes) {
		return values
	}
	values = maps.Clone(values)
	delete(values, SizeSetting)
	if size.Value == markerBytes && values[CodecSetting].Value == closingCodec {
		delete(values, CodecSetting)
	}
	return values
}

// CloseTopics closes topics in the source, or only lets the source check that. It returns the errors by topic, and the
// topics whose compression the source does not let it set.
func (c *Client) CloseTopics(
	ctx context.Context, names []string, dry bool,
) (errs map[string]error, bySize []string) {
	errs = c.Set(ctx, names, map[string]string{SizeSetting: markerBytes, CodecSetting: closingCodec}, dry)
	bySize = slices.DeleteFunc(slices.Clone(names), func(name string) bool {
		return !Refused(errs[name]) || Forbidden(errs[name])
	})
	maps.Copy(errs, c.Set(ctx, bySize, map[string]string{SizeSetting: markerBytes}, dry))
	return errs, slices.DeleteFunc(bySize, func(name string) bool { return errs[name] != nil })
}

// LimitsFollowers reports whether the source may apply max.message.bytes to its followers. Kafka did so before 2.6
// (KAFKA-9617), the release that also brought DescribeClientQuotas.
func (c *Client) LimitsFollowers() bool { return !c.Serves(kmsg.DescribeClientQuotas) }
