/** A generator that reads a durable pull consumer of NATS JetStream, and acknowledges each message once its event is stored. */

import { jetstream } from '@nats-io/jetstream';
import { connect } from '@nats-io/transport-node';
import { defineGenerator, fields, number, optional, parseJson, secret, text } from 'threadkeeper/plugin';

const utf8 = new TextDecoder('utf-8', { fatal: true });

export default defineGenerator({
  name: 'nats-jetstream',
  options: fields({
    url: text(),
    token: optional(secret(text())),
    stream: text(),
    consumer: text(),
    batchMax: number({ min: 1, whole: true, otherwise: 500 }),
  }),
  acknowledges: true,
  restart: true,
  async *generate({ url, token, stream, consumer, batchMax }, { signal }) {
    // A lost connection throws. The runtime then shows the generator as failing, and starts it again.
    const connection = await connect({ servers: url, token: token ?? undefined, reconnect: false, timeout: 5000 });
    try {
      const reader = await jetstream(connection).consumers.get(stream, consumer);
      while (!signal.aborted) {
        // A stop lets the fetch end. Otherwise, messages that are on their way would wait for their redelivery.
        const messages = [];
        for await (const message of await reader.fetch({ max_messages: batchMax, expires: 1000 }))
          messages.push(message);
        yield messages.map(eventOf);
        await Promise.all(messages.map((message) => message.ackAck()));
      }
    } finally {
      await connection.close();
    }
  },
});

function eventOf(message) {
  const { subject, seq, time, info } = message;
  // With the time, because a stream that is created again counts from 1.
  const id = `${time.getTime()}-${seq}`;
  const event = {
    id,
    source: `/nats/${encodeURIComponent(info.stream)}`,
    type: subject,
    partitionkey: subject,
    time: time.toISOString(),
  };
  try {
    // `message.json()` would round large integers, and replace bytes that are not UTF-8.
    return { ...event, data: parseJson(utf8.decode(message.data)) };
  } catch {
    return {
      ...event,
      datacontenttype: 'application/octet-stream',
      data_base64: Buffer.from(message.data).toString('base64'),
    };
  }
}
