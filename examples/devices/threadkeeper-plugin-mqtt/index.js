/** A generator that reads a lasting MQTT 5 session with QoS 1, and acknowledges each message once its event is stored. */

import { defineGenerator, fields, keyAt, number, optional, parseJson, secret, text } from 'threadkeeper/plugin';
import { Inbox } from './inbox.js';

const utf8 = new TextDecoder('utf-8', { fatal: true });

export default defineGenerator({
  name: 'mqtt',
  options: fields({
    url: text(),
    username: optional(text()),
    password: optional(secret(text())),
    clientId: text(),
    filter: text(),
    keyLevel: optional(number({ min: 0, whole: true })),
    id: optional(text()),
    batchMax: number({ min: 1, max: 65_535, whole: true, otherwise: 500 }),
  }),
  acknowledges: true,
  restart: true,
  async *generate(options, { signal, log }) {
    const inbox = new Inbox(options, { signal, log });
    try {
      while (!signal.aborted) {
        // A lost connection throws. The runtime then shows the generator as failing, and starts it again.
        const messages = await inbox.take();
        yield messages.map((message) => eventOf(message, options));
        inbox.acknowledge(messages);
      }
    } finally {
      await inbox.close();
    }
  },
});

function eventOf({ topic, payload }, options) {
  const levels = topic.split('/');
  const event = {
    // With the topic, because two devices may use the same id.
    source: `/mqtt/${levels.map(encodeURIComponent).join('/')}`,
    type: topic,
    partitionkey: levels[options.keyLevel] || topic,
    ...dataOf(payload),
  };
  // MQTT reuses its own packet ids, so only the sender can identify a message.
  const id = options.id === null ? null : keyAt(event, options.id);
  return id === null ? event : { ...event, id };
}

function dataOf(payload) {
  try {
    return { data: parseJson(utf8.decode(payload)) };
  } catch {
    return { datacontenttype: 'application/octet-stream', data_base64: payload.toString('base64') };
  }
}
