// The client franz-go. Arguments and output: see client-program.ts.
package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"sort"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

const start = 1_700_000_000_000

var (
	address = os.Args[1]
	prefix  = os.Args[2]
	admin   = kadm.NewClient(client())
)

func main() {
	admin.SetTimeoutMillis(60_000)
	for _, codec := range []struct {
		name  string
		codec kgo.CompressionCodec
	}{
		{"none", kgo.NoCompression()},
		{"gzip", kgo.GzipCompression()},
		{"snappy", kgo.SnappyCompression()},
		{"lz4", kgo.Lz4Compression()},
		{"zstd", kgo.ZstdCompression()},
	} {
		tell("records with "+codec.name, func() any { return records(codec.name, codec.codec) })
	}
	tell("places", places)
	tell("transactions", transactions)
	tell("offsets in transactions", offsetsInTransactions)
	tell("a group", group)
	tell("mistakes", mistakes)
}

func tell(name string, work func() any) {
	line := map[string]any{"case": name}
	func() {
		defer func() {
			if failure := recover(); failure != nil {
				line["failure"] = fmt.Sprint(failure)
			}
		}()
		line["result"] = work()
	}()
	text, _ := json.Marshal(line)
	fmt.Println(strings.ReplaceAll(string(text), prefix, ""))
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// Every case ends, whatever the server does.
func patience() context.Context {
	limited, _ := context.WithTimeout(context.Background(), time.Minute)
	return limited
}

func client(options ...kgo.Opt) *kgo.Client {
	common := []kgo.Opt{kgo.SeedBrokers(strings.Split(address, ",")...), kgo.FetchMaxWait(50 * time.Millisecond)}
	made, err := kgo.NewClient(append(common, options...)...)
	check(err)
	return made
}

func create(name string, partitions int32) string {
	_, err := admin.CreateTopic(patience(), partitions, 1, nil, prefix+name)
	check(err)
	// Apache Kafka confirms a topic before its broker knows it. A client of its own has no metadata from before.
	for limit := patience(); limit.Err() == nil; time.Sleep(50 * time.Millisecond) {
		fresh := kadm.NewClient(client())
		ends, err := fresh.ListEndOffsets(limit, prefix+name)
		fresh.Close()
		if err == nil && ends.Error() == nil && len(ends[prefix+name]) == int(partitions) {
			return prefix + name
		}
	}
	panic("waited in vain")
}

func poll(reader *kgo.Client, count int) []*kgo.Record {
	var found []*kgo.Record
	limit := patience()
	for len(found) < count {
		fetches := reader.PollFetches(limit)
		check(fetches.Err0())
		found = append(found, fetches.Records()...)
	}
	return found
}

func read(topic string, count int, isolation kgo.IsolationLevel) []*kgo.Record {
	reader := client(kgo.ConsumeTopics(topic), kgo.FetchIsolationLevel(isolation))
	defer reader.Close()
	return poll(reader, count)
}

func values(records []*kgo.Record) []string {
	var found []string
	for _, record := range records {
		found = append(found, fmt.Sprintf("%d/%d %s", record.Partition, record.Offset, record.Value))
	}
	return found
}

func records(name string, codec kgo.CompressionCodec) any {
	topic := create("records-"+name, 1)
	writer := client(kgo.ProducerBatchCompression(codec), kgo.ProducerLinger(50*time.Millisecond))
	defer writer.Close()
	for at := 0; at < 20; at++ {
		record := &kgo.Record{Topic: topic, Timestamp: time.UnixMilli(start + int64(at))}
		switch at {
		case 7:
		case 9:
			record.Value = []byte(strings.Repeat(fmt.Sprint(name, " ", at, " "), 5000))
		default:
			record.Value = []byte(strings.Repeat(fmt.Sprint(name, " ", at, " "), 10))
		}
		if at%3 != 0 {
			record.Key = []byte(fmt.Sprint("key ", at%3))
		}
		if at%5 == 0 {
			record.Headers = []kgo.RecordHeader{{Key: "h", Value: []byte(fmt.Sprint("header ü ", at))}, {Key: "h"}}
		}
		writer.Produce(context.Background(), record, nil)
	}
	check(writer.Flush(patience()))
	var found []any
	for _, record := range read(topic, 20, kgo.ReadUncommitted()) {
		found = append(found, []any{
			record.Offset, record.Timestamp.UnixMilli() - start, string(record.Key), record.Value == nil, len(record.Value),
			fmt.Sprint(record.Headers),
		})
	}
	return found
}

func places() any {
	topic := create("places", 1)
	writer := client()
	defer writer.Close()
	var seen []any
	for at := int64(0); at < 5; at++ {
		record := &kgo.Record{Topic: topic, Value: []byte(fmt.Sprint("v", at)), Timestamp: time.UnixMilli(start + 1000*at)}
		check(writer.ProduceSync(patience(), record).FirstErr())
		seen = append(seen, record.Offset)
	}
	for _, ms := range []int64{0, 3000, 3001, 4001} {
		listed, err := admin.ListOffsetsAfterMilli(patience(), start+ms, topic)
		check(err)
		found, _ := listed.Lookup(topic, 0)
		seen = append(seen, found.Offset)
	}
	reader := client(kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {0: kgo.NewOffset().At(3)}}))
	defer reader.Close()
	seen = append(seen, values(poll(reader, 2)))
	reader.SetOffsets(map[string]map[int32]kgo.EpochOffset{topic: {0: {Epoch: -1, Offset: 1}}})
	return append(seen, values(poll(reader, 4)))
}

func transactions() any {
	topic := create("transactions", 1)
	writer := client(kgo.TransactionalID(prefix+"id"), kgo.DefaultProduceTopic(topic))
	defer writer.Close()
	for _, commit := range []kgo.TransactionEndTry{kgo.TryCommit, kgo.TryAbort, kgo.TryCommit} {
		check(writer.BeginTransaction())
		for at := 0; at < 2; at++ {
			check(writer.ProduceSync(patience(), kgo.StringRecord(fmt.Sprint(commit, " ", at))).FirstErr())
		}
		check(writer.EndTransaction(patience(), commit))
	}
	return []any{values(read(topic, 4, kgo.ReadCommitted())), values(read(topic, 6, kgo.ReadUncommitted()))}
}

// A session reads, writes and commits the offsets together.
func offsetsInTransactions() any {
	from, to := create("from", 1), create("to", 1)
	writer := client(kgo.DefaultProduceTopic(from))
	defer writer.Close()
	for at := 0; at < 4; at++ {
		check(writer.ProduceSync(patience(), kgo.StringRecord(fmt.Sprint("v", at))).FirstErr())
	}
	session, err := kgo.NewGroupTransactSession(kgo.SeedBrokers(strings.Split(address, ",")...), kgo.TransactionalID(prefix+"copier"),
		kgo.ConsumerGroup(prefix+"copier"), kgo.ConsumeTopics(from), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.DefaultProduceTopic(to), kgo.RequireStableFetchOffsets(), kgo.FetchMaxWait(50*time.Millisecond))
	check(err)
	defer session.Close()
	var seen []any
	for _, commit := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		check(session.Begin())
		var found []*kgo.Record
		for limit := patience(); len(found) < 4 && limit.Err() == nil; {
			found = append(found, session.PollFetches(limit).Records()...)
		}
		for _, record := range found {
			check(session.ProduceSync(patience(), kgo.StringRecord(string(record.Value))).FirstErr())
		}
		committed, err := session.End(patience(), commit)
		check(err)
		seen = append(seen, committed, values(found))
	}
	// Apache Kafka answers before the offsets of the transaction can be read.
	for limit := patience(); limit.Err() == nil; {
		offsets, err := admin.FetchOffsets(limit, prefix+"copier")
		check(err)
		if offset, _ := offsets.Lookup(from, 0); offset.At > 0 {
			seen = append(seen, offset.At)
			break
		}
	}
	return append(seen, values(read(to, 4, kgo.ReadCommitted())))
}

func group() any {
	topic := create("group", 4)
	var seen []any
	member := func() *kgo.Client {
		return client(kgo.ConsumerGroup(prefix+"group"), kgo.ConsumeTopics(topic), kgo.DisableAutoCommit(),
			kgo.Balancers(kgo.CooperativeStickyBalancer()), kgo.HeartbeatInterval(100*time.Millisecond))
	}
	share := func(members ...*kgo.Client) []int {
		for limit := patience(); limit.Err() == nil; {
			var sizes []int
			sum := 0
			for _, one := range members {
				short, cancel := context.WithTimeout(limit, 50*time.Millisecond)
				one.PollFetches(short)
				cancel()
				described, err := admin.DescribeGroups(limit, prefix+"group")
				check(err)
				size := 0
				for _, known := range described[prefix+"group"].Members {
					if id, _ := one.GroupMetadata(); known.MemberID == id {
						if assigned, ok := known.Assigned.AsConsumer(); ok && len(assigned.Topics) > 0 {
							size = len(assigned.Topics[0].Partitions)
						}
					}
				}
				sum += size
				sizes = append(sizes, size)
			}
			sort.Ints(sizes)
			if sum == 4 && sizes[0] > 0 {
				return sizes
			}
		}
		panic("waited in vain")
	}
	first := member()
	defer first.Close()
	seen = append(seen, share(first))
	second := member()
	seen = append(seen, share(first, second))
	second.Close()
	seen = append(seen, share(first))
	writer := client(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer writer.Close()
	for at := 0; at < 8; at++ {
		record := &kgo.Record{Topic: topic, Partition: int32(at % 4), Value: []byte(fmt.Sprint("v", at))}
		check(writer.ProduceSync(patience(), record).FirstErr())
	}
	found := values(poll(first, 8))
	sort.Strings(found)
	check(first.CommitUncommittedOffsets(patience()))
	lags, err := admin.Lag(patience(), prefix+"group")
	check(err)
	return append(seen, found, lags[prefix+"group"].Lag.Total())
}

func mistakes() any {
	name := func(err error) string {
		var known *kerr.Error
		if errors.As(err, &known) {
			return known.Message
		}
		return fmt.Sprint(err)
	}
	topic := create("mistakes", 1)
	writer := client(kgo.DefaultProduceTopic(topic), kgo.ProducerBatchMaxBytes(5_000_000),
		kgo.ProducerBatchCompression(kgo.NoCompression()))
	defer writer.Close()
	_, exists := admin.CreateTopic(patience(), 1, 1, nil, topic)
	_, badConfig := admin.CreateTopic(patience(), 1, 1, map[string]*string{"retention.ms": kadm.StringPtr("soon")}, prefix+"bad")
	future := kgo.StringRecord("x")
	future.Timestamp = time.UnixMilli(2 * start)
	return []string{
		name(exists),
		name(badConfig),
		name(writer.ProduceSync(patience(), kgo.StringRecord(strings.Repeat("x", 2_000_000))).FirstErr()),
		name(writer.ProduceSync(patience(), future).FirstErr()),
		name(writer.ProduceSync(patience(), &kgo.Record{Topic: prefix + "missing"}).FirstErr()),
	}
}
