/**
 * Keeps small requests from causing large responses. A name takes a few bytes in a request, and its description kilobytes in the
 * response. So the topics, groups or resources of a request are limited in number, and each is described once however often it is named.
 */

import type { Api, RequestOf } from '../api.ts';
import { apis } from '../apis.ts';
import { NO_ID } from '../field.ts';
import { KafkaFormatError } from '../frame-reader.ts';

/** Topics, groups or resources of one request. Their partitions do not count. */
export const SUBJECTS_MAX = 10_000;

type Request = Readonly<Record<string, unknown>>;
type Bound = (request: never, responseBytesMax: number) => Request;

function bound<A extends Api>(api: A, change: (request: RequestOf<A>, responseBytesMax: number) => Request) {
  return [api.key, change as Bound] as const;
}

const BOUNDS = new Map([
  bound(apis.fetch, (request, max) => {
    return request.maxBytes <= max ? request : { ...request, maxBytes: max, minBytes: Math.min(request.minBytes, max) };
  }),
  bound(apis.metadata, ({ topics, ...rest }) => ({
    ...rest,
    topics: topics && distinct(topics, ({ name, topicId }) => (topicId === NO_ID ? `name ${name}` : topicId)),
  })),
  bound(apis.describeConfigs, ({ resources, ...rest }) => ({
    ...rest,
    resources: distinct(resources, JSON.stringify),
  })),
  bound(apis.describeGroups, (request) => ({ ...request, groups: [...new Set(request.groups)] })),
  bound(apis.consumerGroupDescribe, (request) => ({ ...request, groupIds: [...new Set(request.groupIds)] })),
  bound(apis.describeTransactions, ({ transactionalIds }) => ({ transactionalIds: [...new Set(transactionalIds)] })),
  bound(apis.describeProducers, ({ topics }) => ({ topics: distinctPartitions(topics) })),
  bound(apis.offsetFetch, ({ topics, groups, ...rest }) => ({
    ...rest,
    topics: topics && distinctPartitions(topics),
    groups: distinct(groups, ({ groupId }) => groupId).map((group) => ({
      ...group,
      topics: group.topics && distinctPartitions(group.topics),
    })),
  })),
]);

/**
 * The request as it is served.
 * @param responseBytesMax  for the batches of a Fetch response
 * @throws KafkaFormatError if it has too many subjects
 */
export function boundRequest({ key, name }: Api, request: Request, responseBytesMax: number): Request {
  for (const field in request) {
    const list = request[field];
    if (Array.isArray(list) && list.length > SUBJECTS_MAX) {
      throw new KafkaFormatError(`its ${name} request has ${list.length} ${field}; the limit is ${SUBJECTS_MAX}`);
    }
  }
  return BOUNDS.get(key)?.(request as never, responseBytesMax) ?? request;
}

function distinct<Item>(items: readonly Item[], keyOf: (item: Item) => string): readonly Item[] {
  return [...new Map(items.map((item) => [keyOf(item), item])).values()];
}

interface NamedPartitions {
  readonly name: string;
  readonly partitionIndexes: readonly number[];
}

/** A topic that is named twice keeps the partitions of both entries. */
function distinctPartitions<Topic extends NamedPartitions>(topics: readonly Topic[]): readonly Topic[] {
  const seen = new Map<string, Set<number>>();
  return topics.map((topic) => {
    const name = `${topic.name}/${'topicId' in topic ? topic.topicId : ''}`;
    const known = seen.get(name) ?? new Set();
    seen.set(name, known);
    return { ...topic, partitionIndexes: topic.partitionIndexes.filter((one) => !known.has(one) && known.add(one)) };
  });
}
