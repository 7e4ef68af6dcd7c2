package workload

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"sync"

	"tally/jepsen-lite/history"
)

// The bulk workload sends several changes in one request. Each is an invocation of its own. Some have
// bounds that refuse them. Those with an idempotency key are sent again, at once or afterwards, through
// any node, alone or in another bulk.
type bulk struct {
	groups *groups
	repeater
}

// bulkChangesMax is small, because all changes of a bulk are concurrent, and may have an unknown outcome.
const bulkChangesMax = 4

func (w *bulk) turn(ctx context.Context, c *client) {
	count := 2 + c.random.IntN(bulkChangesMax-1)
	groups := w.groups.take(c.lane, count, "a", "b", "c", "d")
	c.random.Shuffle(len(groups), func(i, k int) { groups[i], groups[k] = groups[k], groups[i] })
	if c.random.IntN(3) == 0 {
		c.one(ctx, history.Part{Kind: history.Read, Group: groups[0]})
		return
	}
	var ops, again []history.Op
	for i := range count {
		// The operands differ, so that the checker can tell the changes of a bulk apart.
		part := history.Part{Kind: history.Increase, Group: groups[i*c.random.IntN(2)], Counters: []history.Counter{{Key: "k", Value: int64(1 + i + bulkChangesMax*c.random.IntN(3))}}}
		if c.random.IntN(2) == 0 {
			part.Kind, part.Min = history.Decrease, new(int64(0))
		}
		op := history.Op{Kind: history.Batch, Parts: []history.Part{part}}
		if c.random.IntN(4) > 0 {
			op.Key = newKey(c.random)
		}
		if ops = append(ops, op); op.Key != "" && c.random.IntN(3) == 0 {
			again = append(again, op)
		}
	}
	var first sync.WaitGroup
	defer first.Wait()
	first.Go(func() { c.doBulk(ctx, ops) }) // it does not use c.random
	if c.random.IntN(2) == 0 {
		first.Wait()
	}
	if len(again) > 1 || len(again) == 1 && c.random.IntN(2) == 0 {
		w.other(c).doBulk(ctx, again)
	} else if len(again) == 1 {
		w.other(c).do(ctx, again[0])
	}
}

// doBulk is like do for the batches of a bulk. The ID of the request lists the IDs of their invocations.
func (c *client) doBulk(ctx context.Context, ops []history.Op) {
	processes, ids := make([]int, len(ops)), make([]uint64, len(ops))
	var names []string
	for i, op := range ops {
		op.Workload, op.Node = c.lane.workload, c.node.ID
		processes[i] = c.recorder.NewProcess()
		id, err := c.recorder.Invoke(processes[i], op)
		if err != nil {
			return // nothing was sent, and the run is over
		}
		ids[i], names = id, append(names, strconv.FormatUint(id, 10))
	}
	failed := false
	response, body, transport, err := c.exchangeBulk(ctx, strings.Join(names, history.BulkSeparator), ops)
	for i := range ops {
		transport, reply := transport, history.Reply{}
		if err != nil {
			reply.Error = err.Error()
		} else if decoded, err := readBulkReply(response, body, ops, i); err != nil {
			transport, reply = history.Broken, history.Reply{Status: response.StatusCode, Error: err.Error(), Malformed: true}
		} else {
			reply = decoded
		}
		c.recorder.Complete(processes[i], ids[i], history.Classify(ops[i].Kind, transport, reply), reply)
		failed = failed || reply.Status == 0 || reply.Status >= 500
	}
	if failed {
		sleep(ctx, failurePause)
	}
}

// exchangeBulk sends a bulk once, and reads the whole reply.
func (c *client) exchangeBulk(ctx context.Context, id string, ops []history.Op) (*http.Response, []byte, history.Transport, error) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.timeout)
	defer cancel()
	request, err := newRawRequest(ctx, http.MethodPost, c.node.URL, "/v1/bulk", bytes.NewReader(bulkBody(ops)))
	if err != nil {
		return nil, nil, history.NeverSent, err
	}
	request.GetBody = nil // see newRequest
	request.Header.Set("Content-Type", "application/json")
	request.Header.Set("X-Request-Id", id)
	response, err := c.http.Do(request)
	if err != nil {
		return nil, nil, transportOf(err), err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err != nil {
		return nil, nil, history.Broken, err
	}
	return response, body, history.Answered, nil
}

func bulkBody(ops []history.Op) []byte {
	var changes [][]byte
	for _, op := range ops {
		change := batchBody(op.Parts)
		if op.Key != "" {
			change = fmt.Appendf(nil, `{"idempotencyKey":%q,%s`, op.Key, change[1:])
		}
		changes = append(changes, change)
	}
	return fmt.Appendf(nil, `{"changes":[%s]}`, bytes.Join(changes, []byte(",")))
}

// readBulkReply decodes the result of one change, as if it were the reply to its batch.
func readBulkReply(response *http.Response, body []byte, ops []history.Op, index int) (history.Reply, error) {
	if response.StatusCode != http.StatusOK {
		return readReply(response, body, &ops[index])
	}
	var content struct{ Results []json.RawMessage }
	if err := json.Unmarshal(body, &content); err != nil || len(content.Results) != len(ops) {
		return history.Reply{}, fmt.Errorf("a bulk of %d changes has the reply %.200q", len(ops), body)
	}
	var head struct {
		Error    json.RawMessage
		Replayed bool
	}
	text, problem := content.Results[index], struct{ Status int }{http.StatusOK}
	err := json.Unmarshal(text, &head)
	if err == nil && head.Error != nil {
		text, err = head.Error, json.Unmarshal(head.Error, &problem)
	}
	if err != nil {
		return history.Reply{}, err
	}
	header := http.Header{"Idempotent-Replayed": {strconv.FormatBool(head.Replayed)}}
	return readReply(&http.Response{StatusCode: problem.Status, Header: header}, text, &ops[index])
}
