// Reads with the Go client that the argument names.
package main

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log"
	"os"
	"os/signal"
	"strings"
	"syscall"
	"time"

	"github.com/IBM/sarama"
	"github.com/segmentio/kafka-go"
	kafkaplain "github.com/segmentio/kafka-go/sasl/plain"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/plain"
)

const user = "$ConnectionString"

var (
	brokers  = []string{os.Getenv("KAFKA_BROKER")}
	topic    = os.Getenv("KAFKA_TOPIC")
	group    = os.Getenv("KAFKA_GROUP")
	password = os.Getenv("KAFKA_PASSWORD")
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), syscall.SIGTERM)
	defer stop()
	readers := map[string]func(context.Context){
		"amqp": readAMQP, "franz-go": readFranz, "sarama": readSarama, "kafka-go": readKafkaGo,
	}
	readers[os.Args[1]](ctx)
}

func check(err error) {
	if err != nil && !errors.Is(err, context.Canceled) {
		log.Fatal(err)
	}
}

func printEvent(partition int32, offset int64, at time.Time, key []byte, headers []string, body []byte) {
	fmt.Printf("event\t%d\t%d\t%d\t%s\t%s\t%s\n", partition, offset, at.UnixMilli(), key, strings.Join(headers, ","), body)
}

func readFranz(ctx context.Context) {
	options := []kgo.Opt{kgo.SeedBrokers(brokers...), kgo.ConsumeTopics(topic), kgo.ConsumerGroup(group),
		kgo.DialTLS(), kgo.SASL(plain.Auth{User: user, Pass: password}.AsMechanism())}
	settings, err := os.ReadFile("java.properties")
	check(err)
	if strings.Contains(string(settings), "\ngroup.protocol=consumer") {
		options = append(options, kgo.ServerSideBalancer())
	}
	client, err := kgo.NewClient(options...)
	check(err)
	defer client.Close()
	for ctx.Err() == nil {
		fetches := client.PollFetches(ctx)
		check(fetches.Err())
		for _, record := range fetches.Records() {
			var headers []string
			for _, header := range record.Headers {
				headers = append(headers, header.Key+"="+string(header.Value))
			}
			printEvent(record.Partition, record.Offset, record.Timestamp, record.Key, headers, record.Value)
		}
	}
}

type handler struct{}

func (handler) Setup(sarama.ConsumerGroupSession) error   { return nil }
func (handler) Cleanup(sarama.ConsumerGroupSession) error { return nil }

func (handler) ConsumeClaim(session sarama.ConsumerGroupSession, claim sarama.ConsumerGroupClaim) error {
	for record := range claim.Messages() {
		var headers []string
		for _, header := range record.Headers {
			headers = append(headers, string(header.Key)+"="+string(header.Value))
		}
		printEvent(record.Partition, record.Offset, record.Timestamp, record.Key, headers, record.Value)
		session.MarkMessage(record, "")
	}
	return nil
}

func readSarama(ctx context.Context) {
	sarama.Logger = log.Default()
	config := sarama.NewConfig()
	config.Net.TLS.Enable = true
	config.Net.SASL.Enable, config.Net.SASL.User, config.Net.SASL.Password = true, user, password
	if os.Getenv("KAFKA_START") == "earliest" {
		config.Consumer.Offsets.Initial = sarama.OffsetOldest
	}
	client, err := sarama.NewConsumerGroup(brokers, group, config)
	check(err)
	for ctx.Err() == nil {
		check(client.Consume(ctx, []string{topic}, handler{}))
	}
	check(client.Close())
}

func readKafkaGo(ctx context.Context) {
	reader := kafka.NewReader(kafka.ReaderConfig{
		Brokers: brokers, Topic: topic, GroupID: group, ErrorLogger: log.Default(),
		Dialer: &kafka.Dialer{TLS: &tls.Config{}, SASLMechanism: kafkaplain.Mechanism{Username: user, Password: password}},
		// By default, it waits for a commit after every event.
		CommitInterval: time.Second,
	})
	defer reader.Close()
	for {
		record, err := reader.ReadMessage(ctx)
		if check(err); err != nil {
			return
		}
		var headers []string
		for _, header := range record.Headers {
			headers = append(headers, header.Key+"="+string(header.Value))
		}
		printEvent(int32(record.Partition), record.Offset, record.Time, record.Key, headers, record.Value)
	}
}
