/** The consumers of one runtime, so that its stop can wait for the events that they are working on. */

import type { HookTable } from '../../../../core/hooks/plugin-hooks.ts';
import type { Clock } from '../../../../core/hooks/steps.ts';
import { LogThrottle } from '../../../kit/log-throttle.ts';

export interface OpenConsumer {
  /** Whether it belongs to a `consume`, whose work may call the runtime. */
  readonly isWork: boolean;
  /** Whether this process is working on one of its events. */
  isBusy?(): boolean;
  /** Whether this process takes its events now, and they are those of this group. */
  reads?(topic: string, group: string): boolean;
  /**
   * Starts no more events, and waits until the started ones are committed. Idempotent, and never rejects.
   * @returns false if its `stopTimeoutMs` has passed first
   */
  finish(): Promise<boolean>;
}

export class OpenConsumers {
  readonly all = new Set<OpenConsumer>();
  /** Once it is set, no `consume` begins. */
  isEnding = false;
  /** The hooks of this process's pipelines, while it runs them. */
  ownerHooks: () => HookTable | undefined = () => undefined;
  /** Loads an app's plugins, for a process that runs no pipelines. */
  guestHooks: (() => HookTable | Promise<HookTable>) | undefined;
  readonly #finished = new AbortController();
  #throttle: LogThrottle | undefined;

  /** A failure ends its subscription, so the throttle of its log lines has to outlive that. */
  throttle(clock: Clock): LogThrottle {
    this.#throttle ??= new LogThrottle({ elapsedMs: () => clock.elapsedMs(), signal: this.#finished.signal });
    return this.#throttle;
  }

  /** The hooks that see the consumers' attempts. */
  hooks(): HookTable | Promise<HookTable> | undefined {
    return this.ownerHooks() ?? this.guestHooks?.();
  }

  areBusy(): boolean {
    return [...this.all].some((consumer) => consumer.isBusy?.());
  }

  isRead(topic: string, group: string): boolean {
    return [...this.all].some((consumer) => consumer.reads?.(topic, group));
  }

  add(consumer: OpenConsumer, ended: Promise<unknown>): void {
    this.all.add(consumer);
    void ended.then(() => this.all.delete(consumer));
  }

  /** @returns false if one of them did not finish in time */
  async finish(which: 'work' | 'all'): Promise<boolean> {
    this.isEnding = true;
    this.#finished.abort();
    const chosen = [...this.all].filter(({ isWork }) => isWork || which === 'all');
    return (await Promise.all(chosen.map((consumer) => consumer.finish()))).every(Boolean);
  }
}
