/** A link of the bus on virtual time: frames arrive in order, later by chance, and stop when it is cut or frozen. */

import { JuteWriter } from '../../../core/kit/jute-writer.ts';
import type { FrameListener, Link, LinkDownReason } from '../../../runtime/kit/bus/message-bus.ts';
import type { Prng } from '../prng.ts';
import type { Scheduler } from '../scheduler.ts';

const LENGTH_SIZE = 4;
const DELAY_MAX_US = 3000;

export function makeSimLinks(scheduler: Scheduler, prng: Prng): readonly [SimLink, SimLink] {
  const a = new SimLink(scheduler, prng);
  const b = new SimLink(scheduler, prng);
  a.peer = b;
  b.peer = a;
  return [a, b];
}

export class SimLink implements Link {
  peer: SimLink | null = null;
  readonly writable = true;
  readonly queuedBytes = 0;
  readonly #scheduler: Scheduler;
  readonly #prng: Prng;
  readonly #writer = new JuteWriter(256);
  #isFlushOrdered = false;
  #lastAtUs = 0;
  #isUp = true;
  #isFrozen = false;
  readonly #held: Buffer[] = [];
  #frames: FrameListener | null = null;
  #batchEnd: (() => void) | null = null;
  #down: ((reason: LinkDownReason) => void) | null = null;

  constructor(scheduler: Scheduler, prng: Prng) {
    this.#scheduler = scheduler;
    this.#prng = prng;
  }

  get isUp(): boolean {
    return this.#isUp;
  }

  beginFrame(): JuteWriter {
    this.#frameAt = this.#writer.reserve(LENGTH_SIZE);
    return this.#writer;
  }

  #frameAt = 0;

  endFrame(): void {
    this.#writer.patchInt(this.#frameAt, this.#writer.length - this.#frameAt - LENGTH_SIZE);
    if (this.#isFlushOrdered) return;
    this.#isFlushOrdered = true;
    queueMicrotask(() => this.flush());
  }

  send(bytes: Uint8Array): void {
    this.beginFrame().writeBytes(bytes);
    this.endFrame();
  }

  flush(): void {
    this.#isFlushOrdered = false;
    const batch = Buffer.from(this.#writer.copy());
    this.#writer.reset();
    const { peer } = this;
    if (!this.#isUp || peer === null || batch.length === 0) return;
    this.#lastAtUs = Math.max(this.#lastAtUs, this.#scheduler.nowUs + this.#prng.skewed(20, DELAY_MAX_US));
    this.#scheduler.at(this.#lastAtUs, () => peer.#arrive(batch));
  }

  onFrames(listener: FrameListener): void {
    this.#frames = listener;
  }

  onBatchEnd(listener: () => void): void {
    this.#batchEnd = listener;
  }

  onDown(listener: (reason: LinkDownReason) => void): void {
    this.#down = listener;
  }

  onWritable(): void {
    // It always is.
  }

  pause(): void {
    this.#isFrozen = true;
  }

  /** What was held back arrives now. */
  resume(): void {
    this.#isFrozen = false;
    for (const batch of this.#held.splice(0)) this.#arrive(batch);
  }

  close(): void {
    this.cut();
  }

  inject(): void {
    this.cut();
  }

  heal(): void {
    // Nothing is injected that could heal.
  }

  /** This end is gone at once; the other one hears of it behind what was sent before. */
  cut(): void {
    if (!this.#isUp) return;
    this.#isUp = false;
    const { peer } = this;
    this.#scheduler.at(Math.max(this.#lastAtUs, this.#scheduler.nowUs + 100), () => {
      if (peer !== null) peer.#end();
    });
  }

  #end(): void {
    if (!this.#isUp) return;
    this.#isUp = false;
    this.#down?.('peer');
  }

  #arrive(batch: Buffer): void {
    if (!this.#isUp) return;
    if (this.#isFrozen) {
      this.#held.push(batch);
      return;
    }
    for (let at = 0; at < batch.length;) {
      const start = at + LENGTH_SIZE;
      at = start + batch.readUInt32BE(at);
      this.#frames?.(batch, start, at);
    }
    this.#batchEnd?.();
  }
}
