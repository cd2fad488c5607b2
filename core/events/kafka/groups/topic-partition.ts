/** Partitions of several topics in one set or map: their names are texts, as Apache Kafka prints a `TopicPartition`. */

/** For example `orders/3`. Topic names cannot contain a slash. */
export type TopicPartition = string;

export function topicPartition(topic: string, partition: number): TopicPartition {
  return `${topic}/${partition}`;
}

export function splitPartition(name: TopicPartition): { readonly topic: string; readonly partition: number } {
  const slash = name.lastIndexOf('/');
  return { topic: name.slice(0, slash), partition: Number(name.slice(slash + 1)) };
}

/** Ascending within each topic. */
export function partitionsByTopic(names: Iterable<TopicPartition>): ReadonlyMap<string, readonly number[]> {
  const topics = new Map<string, number[]>();
  for (const name of names) {
    const { topic, partition } = splitPartition(name);
    const known = topics.get(topic);
    if (known === undefined) topics.set(topic, [partition]);
    else known.push(partition);
  }
  for (const partitions of topics.values()) partitions.sort((a, b) => a - b);
  return topics;
}
