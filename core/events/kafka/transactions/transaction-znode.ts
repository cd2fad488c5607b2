/**
 * The znode of a transactional id: `/threadkeeper/transactional-ids/<id>`, with everything that core/events/kafka/transactions knows
 * of its producer. Kafka allows any text as an id, so the name of the znode is encoded as in a URL.
 */

import { propertiesOf } from '../../../kit/properties.ts';
import { EventZnodeError, type JsonFields, jsonBytes, parseJsonZnode, wholeNumber } from '../../topics/json-znode.ts';
import {
  type PendingOffset,
  type ProducerIdentity,
  TRANSACTION_STATES,
  type TransactionalProducer,
} from './transactional-producer.ts';

export const TRANSACTIONAL_IDS_PATH = '/threadkeeper/transactional-ids';

export function transactionalIdPath(transactionalId: string): string {
  return `${TRANSACTIONAL_IDS_PATH}/${nameOf(transactionalId)}`;
}

/** @param name  of a znode below TRANSACTIONAL_IDS_PATH. @returns null if no id has this name */
export function transactionalIdOf(name: string): string | null {
  try {
    const id = decodeURIComponent(name);
    return nameOf(id) === name ? id : null;
  } catch {
    return null;
  }
}

/** `.` and `..` mean something else in a path. */
function nameOf(transactionalId: string): string {
  return encodeURIComponent(transactionalId).replace(/^\.{1,2}$/, (dots) => dots.replaceAll('.', '%2E'));
}

export function encodeTransactionalProducer(producer: TransactionalProducer): Uint8Array {
  const { producerId, producerEpoch, previous, partitions, offsets, ...rest } = producer;
  return jsonBytes({
    id: producerId,
    epoch: producerEpoch,
    ...rest,
    ...(previous === null ? {} : { previous: { id: previous.producerId, epoch: previous.producerEpoch } }),
    ...(partitions.size === 0 ? {} : { partitions: Object.fromEntries(partitions) }),
    ...(offsets.length === 0 ? {} : { offsets }),
  });
}

/** @throws EventZnodeError */
export function parseTransactionalProducer(path: string, data: Uint8Array): TransactionalProducer {
  const fields = parseJsonZnode(path, data);
  const state = TRANSACTION_STATES.find((known) => known === fields.state);
  if (state === undefined) throw new EventZnodeError(path, `state is ${JSON.stringify(fields.state)}`);
  return {
    ...identityIn(path, fields),
    previous: fields.previous === undefined ? null : identityIn(path, objectIn(path, fields, 'previous')),
    timeoutMs: wholeNumber(path, fields, 'timeoutMs'),
    state,
    partitions: new Map(
      Object.entries(objectIn(path, fields, 'partitions')).map(([topic, indexes]) => [
        topic,
        listIn(path, { [topic]: indexes }, topic).map((_, at) => wholeNumber(path, propertiesOf(indexes), String(at))),
      ]),
    ),
    offsets: listIn(path, fields, 'offsets').map((offset) => offsetIn(path, propertiesOf(offset))),
    startedMs: wholeNumber(path, fields, 'startedMs', -1),
    changedMs: wholeNumber(path, fields, 'changedMs'),
  };
}

function identityIn(path: string, fields: JsonFields): ProducerIdentity {
  return { producerId: wholeNumber(path, fields, 'id'), producerEpoch: wholeNumber(path, fields, 'epoch') };
}

function offsetIn(path: string, fields: JsonFields): PendingOffset {
  return {
    groupId: textIn(path, fields, 'groupId'),
    topic: textIn(path, fields, 'topic'),
    partition: wholeNumber(path, fields, 'partition'),
    offset: wholeNumber(path, fields, 'offset', Number.MIN_SAFE_INTEGER),
    leaderEpoch: wholeNumber(path, fields, 'leaderEpoch', -1),
    metadata: textIn(path, fields, 'metadata'),
  };
}

function textIn(path: string, fields: JsonFields, key: string): string {
  const value = fields[key];
  if (typeof value === 'string') return value;
  throw new EventZnodeError(path, `${key} is ${JSON.stringify(value)}, not a string`);
}

function listIn(path: string, fields: JsonFields, key: string): readonly unknown[] {
  const value = fields[key] ?? [];
  if (Array.isArray(value)) return value;
  throw new EventZnodeError(path, `${key} is ${JSON.stringify(value)}, not a list`);
}

function objectIn(path: string, fields: JsonFields, key: string): JsonFields {
  const value = fields[key] ?? {};
  if (typeof value === 'object' && !Array.isArray(value)) return value as JsonFields;
  throw new EventZnodeError(path, `${key} is ${JSON.stringify(value)}, not an object`);
}
