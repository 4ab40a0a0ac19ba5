// A Maelstrom node. It reads one JSON message per line from stdin, and writes messages to stdout.
// Log to stderr only: any other line on stdout breaks the protocol.
package main

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// Body is the body of a message. Its numbers arrive as float64.
type Body = map[string]any

type Message struct {
	Src  string `json:"src"`
	Dest string `json:"dest"`
	Body Body   `json:"body"`
}

// The name of this node, and the names of all nodes. The init message sets them.
var (
	nodeID  string
	nodeIDs []string
)

// handle has one case for each type of request. Add yours here.
// Each request has its own goroutine, so protect shared state with a mutex.
func handle(request Message) {
	switch kind := request.Body["type"]; kind {
	case "echo":
		reply(request, Body{"type": "echo_ok", "echo": request.Body["echo"]})
	default:
		reply(request, Body{"type": "error", "code": 10, "text": fmt.Sprintf("this node has no handler for %q", kind)})
	}
}

var (
	output    sync.Mutex
	waiting   sync.Map
	lastMsgID atomic.Int64
)

// send sends a message, and expects no reply.
func send(dest string, body Body) {
	output.Lock()
	defer output.Unlock()
	if err := json.NewEncoder(os.Stdout).Encode(Message{nodeID, dest, body}); err != nil {
		log.Fatal(err)
	}
}

// reply sends the reply to a request, if it has a msg_id.
func reply(request Message, body Body) {
	if msgID, ok := request.Body["msg_id"]; ok {
		body["in_reply_to"] = msgID
		send(request.Src, body)
	}
}

// rpc sends a request to a node or a service. It returns the body of the reply, or error 0 after a second.
func rpc(dest string, body Body) Body {
	msgID, replies := float64(lastMsgID.Add(1)), make(chan Body, 1)
	waiting.Store(msgID, replies)
	defer waiting.Delete(msgID)
	body["msg_id"] = msgID
	send(dest, body)
	select {
	case received := <-replies:
		return received
	case <-time.After(time.Second):
		return Body{"type": "error", "code": 0.0, "text": "timeout"}
	}
}

func main() {
	var handlers sync.WaitGroup
	defer handlers.Wait()
	for input := json.NewDecoder(os.Stdin); ; {
		var message Message
		if err := input.Decode(&message); err == io.EOF {
			return
		} else if err != nil {
			log.Fatal(err)
		}
		if msgID, ok := message.Body["in_reply_to"]; ok {
			if replies, ok := waiting.LoadAndDelete(msgID); ok {
				replies.(chan Body) <- message.Body
			}
		} else if message.Body["type"] == "init" {
			nodeID = message.Body["node_id"].(string)
			for _, id := range message.Body["node_ids"].([]any) {
				nodeIDs = append(nodeIDs, id.(string))
			}
			reply(message, Body{"type": "init_ok"})
		} else {
			handlers.Add(1)
			go func() {
				defer handlers.Done()
				handle(message)
			}()
		}
	}
}
