package main

import (
	"context"
	"encoding/json"
	"os"
	"strconv"
	"time"

	"github.com/Azure/azure-sdk-for-go/sdk/messaging/azeventhubs/v2"
)

// readAMQP prints as JSON each partition's events, from the sequence number in its argument, for three minutes.
func readAMQP(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*time.Minute)
	defer cancel()
	client, err := azeventhubs.NewConsumerClientFromConnectionString(password, "", "$Default", nil)
	check(err)
	for index, argument := range os.Args[2:] {
		next, err := strconv.ParseInt(argument, 10, 64)
		check(err)
		start := azeventhubs.StartPosition{SequenceNumber: &next, Inclusive: true}
		options := azeventhubs.PartitionClientOptions{StartPosition: start}
		partition, err := client.NewPartitionClient(strconv.Itoa(index), &options)
		check(err)
		go printPartition(ctx, index, partition)
	}
	<-ctx.Done()
}

func printPartition(ctx context.Context, index int, partition *azeventhubs.PartitionClient) {
	for {
		events, err := partition.ReceiveEvents(ctx, 1, nil)
		check(err)
		for _, event := range events {
			check(json.NewEncoder(os.Stdout).Encode([]any{index, event.SequenceNumber, event.EnqueuedTime.UnixMilli(),
				event.SystemProperties["iothub-connection-device-id"], event.Properties, string(event.Body)}))
		}
	}
}
