/**
 * Our messages of Kafka's protocol against Apache Kafka's own classes: whatever these write, in every version of every API, we read as
 * the same values and write as the same bytes.
 */

import type { Api } from '../../../../core/events/kafka/api.ts';
import { apiNameOf, apis } from '../../../../core/events/kafka/apis.ts';
import { KafkaErrorCode } from '../../../../core/events/kafka/error-code.ts';
import {
  decodeRequest,
  decodeRequestHeader,
  decodeResponse,
  encodeRequest,
  encodeResponse,
} from '../../../../core/events/kafka/frames.ts';
import { propertiesOf } from '../../../../core/kit/properties.ts';
import { runOnKafkaClasses } from '../../../support/apache-kafka.ts';
import { seedsToPlay } from '../../../support/seeds.ts';
import { assert, suite } from '../../../support/suite.ts';

const MESSAGES_EACH = 5;

interface KafkaMessage {
  readonly type: 'request' | 'response';
  readonly key: number;
  readonly version: number;
  readonly correlationId: number;
  readonly clientId: string;
  readonly frame: string;
  readonly message: unknown;
}

interface KafkaError {
  readonly error: string;
  readonly code: number;
}

const lines = new Map<number, readonly (KafkaMessage | KafkaError)[]>();

function linesOf(seed: number): readonly (KafkaMessage | KafkaError)[] {
  const known = lines.get(seed);
  if (known !== undefined) return known;
  const keys = Object.values(apis).map(({ key }) => String(key));
  const options = [String(seed), String(MESSAGES_EACH), ...keys];
  const printed = runOnKafkaClasses('test/interop/kafka/messages/RandomMessages.java', options);
  const read = printed.map((line): KafkaMessage | KafkaError => JSON.parse(line));
  lines.set(seed, read);
  return read;
}

function messagesOf(seed: number): KafkaMessage[] {
  return linesOf(seed).filter((line): line is KafkaMessage => 'frame' in line);
}

const messages = suite('interop/kafka/messages');

for (const seed of seedsToPlay(1)) {
  messages(`we read and write Kafka's messages as its own classes do (seed ${seed})`, () => {
    for (const message of messagesOf(seed)) {
      const { type, key, version, frame } = message;
      const name = apiNameOf(key);
      assert.ok(name !== null);
      const where = `seed ${seed}: ${type} ${name} v${version} ${frame}`;
      const bytes = Buffer.from(frame, 'base64');
      const { body, again } = type === 'request' ? askAgain(message, bytes) : answerAgain(message, bytes);
      assert.is(difference(message.message, body), null, where);
      assert.is(again.toString('base64'), frame, where);
    }
  });
}

messages('the tables have every version that Kafka has', () => {
  const [seed = 1] = seedsToPlay(1);
  const versions = new Map<number, Set<number>>();
  for (const { key, version } of messagesOf(seed)) versions.set(key, (versions.get(key) ?? new Set()).add(version));
  for (const { key, name, request, response } of Object.values(apis)) {
    const kafkas = [...(versions.get(key) ?? [])];
    assert.equal(request.versions, [Math.min(...kafkas), Math.max(...kafkas)], name);
    assert.equal(response.versions, request.versions, name);
  }
});

messages("error codes have Kafka's names", () => {
  const [seed = 1] = seedsToPlay(1);
  const errors = linesOf(seed).filter((line): line is KafkaError => 'error' in line);
  const names = new Map(errors.map(({ error, code }) => [code, error.toLowerCase().replaceAll('_', '')]));
  for (const [name, code] of Object.entries(KafkaErrorCode)) {
    assert.is(names.get(code)?.replace(/exception$/, ''), name.toLowerCase());
  }
});

messages.run();

function apiOf(key: number): Api {
  const name = apiNameOf(key);
  if (name === null) throw new Error(`no API has the key ${key}`);
  return apis[name];
}

function askAgain({ key, version, correlationId, clientId }: KafkaMessage, bytes: Buffer) {
  const header = decodeRequestHeader(bytes, 0, bytes.length);
  const { bodyAt, ...rest } = header;
  assert.equal(rest, { key, version, correlationId, clientId });
  const body = decodeRequest(apiOf(key), version, bytes, bodyAt, bytes.length);
  return { body, again: encodeRequest(apiOf(key), header, body) };
}

function answerAgain({ key, version, correlationId }: KafkaMessage, bytes: Buffer) {
  const { body, ...rest } = decodeResponse(apiOf(key), version, bytes, 0, bytes.length);
  assert.equal(rest, { correlationId });
  return { body, again: encodeResponse(apiOf(key), { version, correlationId }, body) };
}

/** Where what we have read differs from Kafka's JSON, which leaves out what a version lacks and tagged fields with their defaults. */
function difference(kafkas: unknown, ours: unknown, path = 'message'): string | null {
  if (Buffer.isBuffer(ours)) return ours.toString('base64') === kafkas ? null : `${path}: ${kafkas}`;
  if (typeof kafkas !== 'object' || kafkas === null)
    return Object.is(kafkas, ours) ? null : `${path}: ${kafkas}, ${ours}`;
  if (Array.isArray(kafkas) && kafkas.length !== propertiesOf(ours).length) return `${path}: ${kafkas.length} elements`;
  for (const [name, value] of Object.entries(kafkas)) {
    const of =
      name === 'recordsSizeInBytes'
        ? (propertiesOf(propertiesOf(ours).records).length ?? null)
        : propertiesOf(ours)[name];
    const found = difference(value, of, `${path}.${name}`);
    if (found !== null) return found;
  }
  return null;
}
