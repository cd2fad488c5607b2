/**
 * One connection to the broker, whose messages you take in batches and acknowledge later.
 *
 * MQTT.js acknowledges a message when `handleMessage` calls back, and reads no other packet until then. Waiting there would cost one
 * sync for each message, and hang a stop. So we call back with an error, which skips its acknowledgement, and write our own.
 */

import mqtt from 'mqtt';
import { markAsOwn, UnavailableError } from 'threadkeeper/plugin';

const NOT_STORED = new Error('the message is not stored yet');
const NEVER_EXPIRES = 0xffff_ffff;
const RETAINED_ONLY_IF_NEW = 1;
const CLOSE_WITHIN_MS = 2000;

export class Inbox {
  #options;
  #signal;
  #log;
  #client;
  #closed;
  #messages = [];
  #failure = null;
  #hasWarnedOfQos = false;
  #wake = () => {};
  /** Set while the client reads nothing, because a whole batch waits. */
  #resume = null;

  constructor(options, { signal, log }) {
    const { url, username, password, clientId, batchMax } = options;
    this.#options = options;
    this.#signal = signal;
    this.#log = log;
    this.#client = mqtt.connect(url, {
      username: username ?? undefined,
      password: password ?? undefined,
      clientId,
      protocolVersion: 5,
      clean: false,
      properties: { sessionExpiryInterval: NEVER_EXPIRES, receiveMaximum: batchMax },
      reconnectPeriod: 0,
      connectTimeout: 10_000,
    });
    markAsOwn(this.#client.stream);
    this.#client.handleMessage = (message, done) => this.#receive(message, done);
    this.#client.on('connect', (reply) => this.#subscribe(reply).catch((error) => this.#fail(error)));
    this.#client.on('error', (error) => this.#fail(error));
    this.#client.on('close', () =>
      this.#fail(new Error(`the broker is gone, or another client has the id ${clientId}`)),
    );
    this.#closed = new Promise((resolve) => this.#client.once('close', resolve));
    signal.addEventListener('abort', () => this.#wake());
  }

  /** Waits for messages. Once the signal has aborted, it may return none. */
  async take() {
    while (this.#messages.length === 0 && !this.#signal.aborted) {
      if (this.#failure !== null) throw this.#failure;
      await new Promise((resolve) => (this.#wake = resolve));
    }
    const messages = this.#messages.splice(0);
    this.#readOn();
    return messages;
  }

  /** Without a connection it does nothing, and the broker sends the messages again. */
  acknowledge(messages) {
    const packets = messages.filter(({ qos }) => qos === 1).map(pubackOf);
    if (this.#client.stream.writable) this.#client.stream.write(Buffer.concat(packets));
  }

  /** Reads on until the broker closes. A socket that closes with unread bytes is reset, which can lose our last acknowledgements. */
  async close() {
    const client = this.#client;
    client.handleMessage = (_message, done) => done(NOT_STORED);
    this.#readOn();
    client.end(!client.connected || this.#failure !== null);
    const timer = setTimeout(() => client.stream.destroy(), CLOSE_WITHIN_MS);
    await this.#closed;
    clearTimeout(timer);
  }

  async #subscribe({ sessionPresent }) {
    const { filter, clientId } = this.#options;
    const [granted] = await this.#client.subscribeAsync(filter, { qos: 1, rh: RETAINED_ONLY_IF_NEW });
    if (granted.qos !== 1) throw new Error(`the broker does not grant QoS 1 for ${filter}`);
    if (!sessionPresent) this.#log.info(`the broker has begun a new session for ${clientId}, without earlier messages`);
  }

  #receive(message, done) {
    if (message.qos === 0 && !this.#hasWarnedOfQos) {
      this.#hasWarnedOfQos = true;
      this.#log.warn(`${message.topic} is published with QoS 0, so a stop or an outage loses its messages: use QoS 1`);
    }
    this.#messages.push(message);
    this.#wake();
    // The broker's limit does not count messages with QoS 0.
    if (this.#messages.length < this.#options.batchMax) done(NOT_STORED);
    else this.#resume = done;
  }

  #readOn() {
    const resume = this.#resume;
    this.#resume = null;
    resume?.(NOT_STORED);
  }

  #fail(cause) {
    this.#failure ??= new UnavailableError(`MQTT: ${cause.message || cause.code}`, { cause });
    this.#wake();
  }
}

/** A PUBACK packet: its type, the length of the rest, and the message's packet id. */
function pubackOf({ messageId }) {
  return Buffer.of(0x40, 2, messageId >> 8, messageId & 0xff);
}
