// The story's adapter for the Event Hubs client for Go. ../README.md describes its protocol.
package main

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azeventhubs/v2"
)

const retryDelay = 2 * time.Second

type request struct {
	ID               int    `json:"id"`
	Name             string `json:"name"`
	ConnectionString string `json:"connection_string"`
}

func main() {
	var open request
	check(json.NewDecoder(os.Stdin).Decode(&open))
	client, err := azeventhubs.NewConsumerClientFromConnectionString(open.ConnectionString, "", open.Name, nil)
	check(err)
	hub, err := client.GetEventHubProperties(context.Background(), nil)
	check(err)
	earliest := true
	for _, id := range hub.PartitionIDs {
		options := azeventhubs.PartitionClientOptions{StartPosition: azeventhubs.StartPosition{Earliest: &earliest}}
		partition, err := client.NewPartitionClient(id, &options)
		check(err)
		go follow(partition, open.Name)
	}
	write(map[string]any{"id": open.ID})
	_, err = io.Copy(io.Discard, os.Stdin)
	check(err)
}

// follow receives forever. The client keeps its position, and recovers its link in the next call after an error.
func follow(partition *azeventhubs.PartitionClient, name string) {
	for {
		events, err := partition.ReceiveEvents(context.Background(), 1, nil)
		for _, event := range events {
			write(map[string]any{"event": "read", "name": name, "text": string(event.Body)})
		}
		if err != nil {
			write(map[string]any{"event": "status", "name": name, "text": err.Error()})
			time.Sleep(retryDelay)
		}
	}
}

func write(line map[string]any) {
	text, err := json.Marshal(line)
	check(err)
	fmt.Println(string(text))
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
