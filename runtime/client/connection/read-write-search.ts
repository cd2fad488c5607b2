/**
 * Looks for a writable server while the client is connected to a read-only one. It asks the others in turn with the
 * four-letter word `isro`, which returns `rw` or `ro`. The delay between two probes doubles from 100 ms to a minute, as
 * in ZooKeeper's client. One probe runs at a time, and the search stops when it finds a server.
 */

import { nextDelayMs, type RetryPolicy } from '../../../core/kit/retry.ts';
import type { SessionClock } from '../session/clock.ts';
import type { ServerAddress } from './connect-string.ts';
import type { OpenTransport, Transport } from './transport.ts';

interface ReadWriteSearchParts {
  readonly servers: readonly ServerAddress[];
  readonly openTransport: OpenTransport;
  readonly clock: SessionClock;
  readonly onFound: (server: ServerAddress) => void;
}

const PAUSES: RetryPolicy = Object.freeze({ attempts: Infinity, delayMs: 100, maxDelayMs: 60_000, jitter: 0 });
const ANSWER_MS_MAX = 1000;

export class ReadWriteSearch {
  readonly #parts: ReadWriteSearchParts;
  #asked = 0;
  #transport: Transport | null = null;
  #cancelTimer: () => void = () => undefined;
  #isStopped = false;

  constructor(parts: ReadWriteSearchParts) {
    this.#parts = parts;
    this.#pause();
  }

  /** Idempotent; nothing is found afterwards. */
  stop(): void {
    this.#isStopped = true;
    this.#cancelTimer();
    this.#transport?.close();
    this.#transport = null;
  }

  #pause(): void {
    this.#cancelTimer();
    this.#transport?.close();
    this.#transport = null;
    if (this.#isStopped || this.#parts.servers.length === 0) return;
    const pauseMs = nextDelayMs(PAUSES, this.#asked + 1, 0) ?? 0;
    this.#cancelTimer = this.#parts.clock.startTimer(pauseMs, () => this.#ask());
  }

  #ask(): void {
    const { servers, openTransport, clock, onFound } = this.#parts;
    const server = servers[this.#asked++ % servers.length];
    if (server === undefined) return;
    let answer = '';
    const transport = openTransport(server, {
      onOpen: () => transport.write(Buffer.from('isro', 'latin1')),
      onChunk: (chunk) => {
        if (this.#transport !== transport) return;
        answer += Buffer.from(chunk).toString('latin1');
        if (answer.length < 2) return;
        if (answer !== 'rw') return this.#pause();
        this.stop();
        onFound(server);
      },
      onClose: () => {
        if (this.#transport === transport) this.#pause();
      },
    });
    this.#transport = transport;
    this.#cancelTimer = clock.startTimer(ANSWER_MS_MAX, () => this.#pause());
  }
}
