package kbroker

import "context"

// Rule is a fault that has been added.
type Rule struct {
	ID     int
	broker *Broker
}

// Hits returns the number of requests that the rule has hit so far, on all nodes together.
func (r *Rule) Hits(ctx context.Context) (int, error) {
	state, err := r.broker.Faults().Get(ctx, r.ID)
	return state.Hits, err
}

// WaitHits waits until the rule has hit a request, or as many as [WithHits] says.
func (r *Rule) WaitHits(ctx context.Context, options ...WaitHitsOption) error {
	return r.broker.Wait().Hits(ctx, r.ID, options...)
}

// Release lets the requests go on that a rule with [WithHold] holds.
func (r *Rule) Release(ctx context.Context) error {
	return r.broker.Faults().Release(ctx, r.ID)
}

// Remove ends the fault.
func (r *Rule) Remove(ctx context.Context) error {
	return r.broker.Faults().Remove(ctx, r.ID)
}

// Node is one node of a cluster. It keeps its address and its data across restarts.
type Node struct {
	ID        int
	Bootstrap string // HOST:PORT
	broker    *Broker
}

// Nodes returns the nodes, in the order of [NodeIDs]. Without that option, their ids count from 1.
func (b *Broker) Nodes() []Node {
	nodes := make([]Node, len(b.started.Nodes))
	for i, each := range b.started.Nodes {
		nodes[i] = Node{each.ID, each.Bootstrap, b}
	}
	return nodes
}

// Stop shuts the node down cleanly.
func (n Node) Stop(ctx context.Context) error { return n.broker.Stop(ctx, WithNode(n.ID)) }

// Kill crashes the node.
func (n Node) Kill(ctx context.Context) error { return n.broker.Kill(ctx, WithNode(n.ID)) }

// Start starts the node again after Stop or Kill.
func (n Node) Start(ctx context.Context) error { return n.broker.Start(ctx, WithNode(n.ID)) }

// Pause makes the node hang.
func (n Node) Pause(ctx context.Context) error { return n.broker.Pause(ctx, WithNode(n.ID)) }

// Resume lets the node continue after Pause.
func (n Node) Resume(ctx context.Context) error { return n.broker.Resume(ctx, WithNode(n.ID)) }

// NewEntry is a [NewRecord], a [NewGap], a [NewTransaction] or a [NewBatch].
type NewEntry interface{ isEntry() }

func (NewRecord) isEntry()      {}
func (NewGap) isEntry()         {}
func (NewTransaction) isEntry() {}
func (NewBatch) isEntry()       {}

// ProduceEntries is [Broker.Produce] for records mixed with gaps, transactions and batches.
func (b *Broker) ProduceEntries(ctx context.Context, topic string, entries []NewEntry, options ...ProduceOption) error {
	return run(ctx, b, "produce", with(fields{"topic": topic, "records": entries}, options))
}

// Values returns records with these values and no keys, for [Broker.Produce]. A value that is
// neither a string nor bytes is written as JSON.
func Values[T any](values ...T) []NewRecord {
	records := make([]NewRecord, len(values))
	for i, value := range values {
		records[i].Value = value
	}
	return records
}
