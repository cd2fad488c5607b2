/**
 * Runs one generator for generator-checks.ts, in a real pipeline on the real clock. Its topic only records events, and can be made
 * full. The topic and the checkpoint outlast a stop or a crash.
 */

import assert from 'node:assert/strict';
import { randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import type { CloudEvent } from '../../core/events/envelope/envelope.ts';
import { definePropagator, type Plugin } from '../../core/hooks/define.ts';
import { loadConfig } from '../app/config/load.ts';
import { SYSTEM_SEAMS } from '../events/shared/seams.ts';
import { refusingApps } from '../pipelines/base/plugins/plugin-apps.ts';
import { type Pipelines, startPipelines } from '../pipelines/pipelines.ts';
import type { BrokerControl } from './broker-control.ts';
import { MapZnodes } from './map-znodes.ts';

/** The generator that `generatorChecks` tests, and its source. */
export interface CheckedGenerator {
  /** As in the configuration: a built-in name, a package, or the path or URL of a module. */
  readonly use: string | Plugin;
  /** As in the configuration. Default: none. */
  readonly options?: unknown;
  /** Adds one message to the source for each id, and may be async. The id must appear in the event's data or attributes. */
  readonly send: (ids: readonly string[]) => unknown;
  /** `at-most-once` for a source that pushes and forgets, which may lose events while either side is down. Default: `at-least-once`. */
  readonly guarantee?: 'at-least-once' | 'at-most-once' | undefined;
  /** Adds the checks of an outage. Default: they are left out. */
  readonly broker?: BrokerControl | undefined;
  /** How long a message may take to arrive, also if its source has to deliver it again. Default: 60,000. */
  readonly withinMs?: number | undefined;
}

export interface Traffic {
  /** How long the topic takes to store a batch. The slower it is, the likelier a stop comes during a yield. */
  readonly writeMs: number;
  /** Messages after the abort keep one faulty generator from ending, and wake another that would hang without them. */
  readonly outlastsSignal: boolean;
}

export const PIPELINE = 'checks';
const MESSAGES = 20;
/** Traffic waits while so many of its messages have not arrived, so that a slow generator gets no endless backlog. */
const UNDER_WAY_MAX = 40;
const UUID = /[\da-f]{8}(?:-[\da-f]{4}){3}-[\da-f]{12}/g;
const POLL_MS = 10;
const PROBE_EVERY_MS = 500;
const WITHIN_MS = 60_000;

export class GeneratorBench {
  readonly #checked: CheckedGenerator;
  readonly #znodes = new MapZnodes();
  readonly #topic = new RecordingTopic();
  readonly #warnings = new Set<string>();
  /** The ids that must arrive. The source may also have those of earlier checks. */
  readonly #sent: string[] = [];
  #pipelines: Pipelines | null = null;

  constructor(checked: CheckedGenerator) {
    this.#checked = checked;
  }

  get pipelines(): Pipelines {
    return this.#pipelines ?? assert.fail('the generator has not started');
  }

  async start(): Promise<void> {
    const { use, options } = this.#checked;
    const steps = { generator: { use, options }, propagator: { use: this.#topic.plugin } };
    const inline = { pipelines: [{ name: PIPELINE, topic: PIPELINE, ...steps }] };
    const { config, directory } = await loadConfig({ inline, env: {}, cwd: process.cwd() });
    const log = { info: () => {}, warn: (text: string) => void this.#warnings.add(text) };
    this.#pipelines = await startPipelines({
      apps: refusingApps('in the checks of a generator: use testTopology'),
      config,
      directory,
      znodes: this.#znodes,
      seams: { ...SYSTEM_SEAMS, log },
    });
    // Those of the start concern our topic.
    this.#warnings.clear();
  }

  /** A batch that waits for room is stored after the generator's signal has aborted. */
  async stop(): Promise<void> {
    const stopped = this.pipelines.stop();
    this.makeRoom();
    const isClean = await stopped;
    // The runtime only warns of a generator that hangs after its last yield.
    const isAbandoned = [...this.#warnings].some((line) => line.includes('generator has not ended'));
    if (!isClean || isAbandoned)
      this.#fail('the generator has not ended at a stop: let it return once its signal aborts');
    await this.pipelines.close();
  }

  /** Keeps sending messages, and restarts the generator once some have arrived. */
  async restartDuring({ writeMs, outlastsSignal }: Traffic): Promise<void> {
    const first = this.#sent.length;
    const arrived = () => this.#sent.slice(first).filter((id) => this.#topic.countOf(id) > 0).length;
    let isSending = true;
    const keepSending = async (): Promise<void> => {
      while (isSending) {
        if (this.#sent.length - first - arrived() < UNDER_WAY_MAX) await this.send(newIds(4));
        await sleep(2);
      }
    };
    this.#topic.writeMs = writeMs;
    const sending = keepSending();
    try {
      const flows = await Promise.race([sending, this.#until(() => !isSending || arrived() > 0)]);
      if (!flows) this.#fail('the generator yields no more messages');
      isSending = outlastsSignal;
      await this.stop();
    } finally {
      isSending = false;
    }
    await this.start();
    await sending.catch((error: unknown) => {
      // Such a source may send straight to the generator, which did not listen meanwhile.
      if (this.#checked.guarantee !== 'at-most-once') throw error;
    });
  }

  /** A batch that waits for room is never stored. */
  async crash(): Promise<void> {
    await this.#pipelines?.close();
    this.makeRoom();
  }

  async send(ids = newIds()): Promise<void> {
    this.#sent.push(...ids);
    await this.#checked.send(ids);
  }

  /** Sends messages, and resolves once the first of them waits for room. */
  async sendToFullTopic(): Promise<void> {
    const ids = newIds();
    this.#topic.noRoomFor = ids;
    await this.send(ids);
    if (!(await this.#until(() => this.#topic.isHolding))) this.#fail('the generator yields no more messages');
  }

  makeRoom(): void {
    this.#topic.noRoomFor = [];
  }

  /** Sends messages until one arrives, because a source may forget those that come before the generator listens. */
  async untilConnected(): Promise<void> {
    const probes: string[] = [];
    const hasArrived = () => probes.some((id) => this.#topic.countOf(id) > 0);
    while (probes.length * PROBE_EVERY_MS < this.#withinMs) {
      const id = randomUUID();
      probes.push(id);
      await this.#checked.send([id]);
      if (await this.#until(hasArrived, PROBE_EVERY_MS)) return;
    }
    this.#fail(`no event with an id from send has arrived within ${this.#withinMs} ms`);
  }

  async assertNoneLost(advice: string): Promise<void> {
    const lost = () => this.#sent.filter((id) => this.#topic.countOf(id) === 0).length;
    if (await this.#until(() => lost() === 0)) return;
    this.#fail(`${lost()} of ${this.#sent.length} messages have not arrived within ${this.#withinMs} ms: ${advice}`);
  }

  assertNoneRepeated(advice: string): void {
    const { length } = this.#sent.filter((id) => this.#topic.countOf(id) > 1);
    if (length > 0) this.#fail(`${length} of ${this.#sent.length} messages have arrived more than once: ${advice}`);
  }

  get #withinMs(): number {
    return this.#checked.withinMs ?? WITHIN_MS;
  }

  /** Counts its own waits, so that a stalled process does not use up the time. */
  async #until(isDone: () => boolean, withinMs = this.#withinMs): Promise<boolean> {
    for (let waitedMs = 0; !isDone() && waitedMs < withinMs; waitedMs += POLL_MS) {
      const [status] = this.pipelines.status().pipelines;
      if (status?.generator === 'failed') this.#fail(`the generator has failed for good: ${status.generatorProblem}`);
      if (status?.generator === 'ended') this.#fail('the generator has ended without a stop');
      await sleep(POLL_MS);
    }
    return isDone();
  }

  #fail(problem: string): never {
    assert.fail([problem, ...this.#warnings].join('\n  log: '));
  }
}

function newIds(length = MESSAGES): readonly string[] {
  return Array.from({ length }, () => randomUUID());
}

class RecordingTopic {
  /** A batch with one of these ids waits. */
  noRoomFor: readonly string[] = [];
  isHolding = false;
  writeMs = 0;
  /** How many stored events have each id. */
  readonly #counts = new Map<string, number>();

  readonly plugin = definePropagator({
    name: 'recording-topic',
    create: () => ({
      guarantee: 'at-least-once',
      batchMax: 1000,
      publish: (events, signal) => this.#publish(events, signal),
      subscribe: () => assert.fail('the pipeline has no handler'),
      close: async () => {},
    }),
  });

  countOf(id: string): number {
    return this.#counts.get(id) ?? 0;
  }

  async #publish(events: readonly CloudEvent[], signal: AbortSignal): Promise<void> {
    const texts = events.map((event) => JSON.stringify(event) + Buffer.from(event.data_base64 ?? '', 'base64'));
    while (!signal.aborted && this.noRoomFor.some((id) => texts.some((text) => text.includes(id)))) {
      this.isHolding = true;
      await sleep(POLL_MS);
    }
    this.isHolding = false;
    if (this.writeMs > 0) await sleep(this.writeMs);
    signal.throwIfAborted();
    for (const text of texts) {
      for (const id of new Set(text.match(UUID))) this.#counts.set(id, this.countOf(id) + 1);
    }
  }
}
