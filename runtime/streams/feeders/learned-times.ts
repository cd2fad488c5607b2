/**
 * Keeps what a handler's events have shown of their times in a znode, with a digest of its code. So after a restart, the hold and
 * `merge` can judge the handler before it emits again.
 *
 * It exists only once a reader has asked. The znode is not part of a commit: if a write is lost, the handler is judged as in a first run.
 */

import { TimeHabits } from '../../../core/events/time/time-habits.ts';
import { propertiesOf } from '../../../core/kit/properties.ts';
import { jsonIn, updateJson } from '../../events/shared/znodes.ts';
import type { Emissions } from '../../pipelines/event-path/commit/emissions.ts';
import type { FeedersHost } from './host.ts';

interface LearnedTimesOptions {
  readonly storedName: string;
  readonly emissions: Emissions;
  readonly codeDigest: () => Promise<string>;
  readonly services: FeedersHost['services'];
  readonly warn: (text: string) => void;
}

export class LearnedTimes {
  readonly #options: LearnedTimesOptions;
  readonly #path: string;
  #loading: Promise<void> | null = null;
  #code: string | null = null;
  /** The version of the emissions that needs no write. */
  #savedVersion = 0;
  #isSaving = false;

  constructor(options: LearnedTimesOptions) {
    this.#options = options;
    this.#path = `/threadkeeper/pipelines/${options.storedName}/emitted-times`;
  }

  /** Gives the emissions what earlier runs have learned. From then on, it stores what they learn. Never rejects. */
  load(): Promise<void> {
    this.#loading ??= this.#load().catch(() => {
      // An outage is a finding. The handler counts as unknown until the next call.
      this.#loading = null;
    });
    return this.#loading;
  }

  async #load(): Promise<void> {
    const { emissions, services, codeDigest } = this.#options;
    // Not at the first write, which may be days later: a deploy may have replaced the files by then.
    this.#code ??= await codeDigest();
    const stored = this.#topicsIn(jsonIn((await services.znodes.read(this.#path))?.data ?? null));
    const known = Object.entries(stored).map(([topic, learned]) => ({ habits: emissions.to(topic).habits, learned }));
    const hasOwn = emissions.version > 0;
    for (const { habits, learned } of known) habits.adopt(learned);
    if (!hasOwn) this.#savedVersion = emissions.version;
    emissions.onLearned = () => void this.#save();
    emissions.onLearned();
  }

  async #save(): Promise<void> {
    const { emissions, services, warn } = this.#options;
    if (this.#isSaving) return;
    this.#isSaving = true;
    const place = { znodes: services.znodes, path: this.#path, time: services.seams, signal: services.closing };
    while (this.#savedVersion !== emissions.version) {
      this.#savedVersion = emissions.version;
      await updateJson(place, (stored) => this.#addedTo(stored)).catch((error: unknown) => {
        if (!services.closing.aborted) warn(`a restart forgets which times its handler emits: ${String(error)}`);
      });
    }
    this.#isSaving = false;
  }

  /** Another process may have learned other things. */
  #addedTo(stored: unknown): object {
    const known = this.#topicsIn(stored);
    const own = Array.from(this.#options.emissions.habits, ([topic, { learned }]) => {
      const sum = new TimeHabits();
      sum.adopt(known[topic]);
      sum.adopt(learned);
      return [topic, sum.learned];
    });
    return { code: this.#code, topics: { ...known, ...Object.fromEntries(own) } };
  }

  /** Empty if it is about other code. */
  #topicsIn(stored: unknown): Readonly<Record<string, unknown>> {
    const { code, topics } = propertiesOf(stored);
    return code === this.#code ? propertiesOf(topics) : {};
  }
}
