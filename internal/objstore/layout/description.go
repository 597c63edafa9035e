package layout

import "context"

// Description returns the description of the topic with this id; nil if the store has none.
func Description(ctx context.Context, c *Cluster, id string) (*Topic, error) {
	t := StoredTopic{Topic: Topic{ID: id}}
	if err := c.readDescription(ctx, &t); err != nil || !t.Described {
		return nil, err
	}
	return &t.Topic, nil
}
