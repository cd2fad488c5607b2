/**
 * The `app` of each loaded plugin, and how far it has come. It is created when the plugin first reads it.
 *
 *     loaded ──▶ connected ──▶ started ──▶ ended
 *     all waits  subscriptions  calls run   subscriptions have completed
 *                begin, before
 *                events flow
 *
 * A plugin that a reload brings takes the same steps within that reload.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import type { PluginApp } from '../../../../core/hooks/define.ts';
import { absentApp } from './absent-app.ts';

export type AppPhase = 'loaded' | 'connected' | 'started' | 'ended';

/** One plugin's app, as the runtime sees it. */
export interface AppControl {
  readonly app: PluginApp;
  /** If the start fails, `ended` comes early. */
  enter?(phase: AppPhase): void;
  /** Resolves once its subscribers have the last events of the closed topics. Never rejects. */
  untilDelivered?(): Promise<unknown>;
  /** A reload is about to end this app. */
  onReplaced?(): void;
  /** Says what has recently gone wrong with its subscriptions, for `status`. */
  problem?(): string | undefined;
  /** Awaited after the plugin's `apply`. */
  onApplied?(): Promise<void>;
}

export type CreateApp = (plugin: string) => AppControl;

/** For plugins that are only checked. Their start never comes, so calls keep waiting. */
const checkedOnly: CreateApp = () => ({ app: absentApp(() => new Promise(() => {})) });

/**
 * For plugins whose code runs where the pipelines don't. What `apply` calls is left to the `apply` beside the pipelines. Later calls
 * are refused, because nobody else makes them.
 * @param where  ends the sentence of the refusal
 */
export function refusingApps(where: string): PluginApps {
  return new PluginApps((plugin) => {
    let isApplied = false;
    const call = (method: string): Promise<never> =>
      isApplied
        ? Promise.reject(new Error(`plugin ${plugin} cannot call app.${method} ${where}`))
        : new Promise(() => {});
    const onApplied = async (): Promise<void> => {
      // The calls of `runsOf` take some microtasks to arrive.
      await nextTurn();
      isApplied = true;
    };
    return { app: absentApp(call), onApplied };
  });
}

class AppSlot {
  /** Null until the plugin reads its app. */
  control: AppControl | null = null;
  readonly #phases: AppPhase[] = [];
  readonly plugin: string;
  readonly #create: CreateApp;

  constructor(plugin: string, create: CreateApp) {
    this.plugin = plugin;
    this.#create = create;
  }

  get phase(): AppPhase {
    return this.#phases.at(-1) ?? 'loaded';
  }

  get app(): PluginApp {
    if (this.control === null) {
      this.control = this.#create(this.plugin);
      for (const phase of this.#phases) this.control.enter?.(phase);
    }
    return this.control.app;
  }

  enter(phase: AppPhase): void {
    this.#phases.push(phase);
    this.control?.enter?.(phase);
  }
}

export class PluginApps {
  readonly #create: CreateApp;
  /** By the loader's record of the plugin, because a reload has two plugins of one name. */
  readonly #slots = new Map<object, AppSlot>();
  /** Has, for each plugin name, the last replaced app that may have missed events. */
  readonly #replaced = new Map<string, AppControl>();

  constructor(create = checkedOnly) {
    this.#create = create;
  }

  add(loaded: object, name: string): AppSlot {
    const slot = new AppSlot(name, this.#create);
    this.#slots.set(loaded, slot);
    return slot;
  }

  /** Call it once the pipelines exist, and before their events flow. */
  connect(): void {
    for (const slot of this.#slots.values()) if (slot.phase === 'loaded') slot.enter('connected');
  }

  start(): void {
    for (const slot of this.#slots.values()) if (slot.phase === 'connected') slot.enter('started');
  }

  /** Works like `keepOnly`, while the topics stay open. */
  replaceWith(plugins: Iterable<object>): void {
    const kept = new Set(plugins);
    for (const [loaded, { plugin, control }] of this.#slots) {
      if (kept.has(loaded)) continue;
      control?.onReplaced?.();
      if (control?.problem?.() !== undefined) this.#replaced.set(plugin, control);
    }
    this.keepOnly(kept);
  }

  problemOfReplaced(plugin: string): string | undefined {
    return this.#replaced.get(plugin)?.problem?.();
  }

  /** Ends the apps of all other plugins. */
  keepOnly(plugins: Iterable<object>): void {
    const kept = new Set(plugins);
    for (const [loaded, slot] of this.#slots) {
      if (kept.has(loaded)) continue;
      this.#slots.delete(loaded);
      slot.enter('ended');
    }
  }

  /** Call it once the topics have closed. */
  async close(): Promise<void> {
    await Promise.all(Array.from(this.#slots.values(), ({ control }) => control?.untilDelivered?.()));
    this.keepOnly([]);
  }
}
