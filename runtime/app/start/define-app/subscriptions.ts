/**
 * Decides which evaluation of a module has a `leader`, a `members` with `as`, or a `consume`. A second copy of one would take the
 * lead or events away from the first.
 *
 *     a handler thread is importing the module ──▶ it stays silent: the main thread has it
 *     events runs check has imported it        ──▶ it stays silent
 *     in production                            ──▶ it begins
 *     another evaluation has its path or group ──▶ hot-reload.ts ends the older one, if the code has changed
 */

import { getEnvironmentData, setEnvironmentData } from 'node:worker_threads';
import { callSites, evaluatingModule } from '../../../kit/call-sites.ts';
import { wallMs } from '../../../kit/clock.ts';
import { observeLater } from '../../../kit/observe-later.ts';
import { phases } from '../../../kit/plugin-phases.ts';
import { isProduction } from '../../../kit/production.ts';
import { Observable } from '../../../kit/rxjs.ts';
import { type AppHost, apps, type Definition, type Evaluation, logOf, type Subscribed } from './definition.ts';

/** Tells handler threads that the program has called `defineApp` itself. */
const HAS_APP = 'threadkeeper.hasApp';

/** The subscriptions of one evaluation of `defineApp`. */
export class AppSubscriptions {
  readonly #definition: Definition;
  readonly #host: () => Promise<AppHost>;
  /** On a handler thread: the module that calls `defineApp`. A job may import it long after its own file. */
  readonly #threadModule = phases.handlerFile === null ? undefined : evaluatingModule(callSites());

  constructor(definition: Definition, host: () => Promise<AppHost>) {
    this.#definition = definition;
    this.#host = host;
    if (phases.handlerFile === null) setEnvironmentData(HAS_APP, true);
  }

  /**
   * @param name  equal for subscriptions that compete
   * @param create  returns an observable that completes after the signal
   * @param first  is emitted at once. Only an election has it
   */
  own<Item>(name: string, create: (replaced: AbortSignal) => Observable<Item>, first?: Item): Observable<Item> {
    // Now, because `retry` subscribes from elsewhere.
    const module = isProduction() ? undefined : evaluatingModule(callSites());
    const evaluation: Evaluation = { definition: this.#definition, module, calledMs: wallMs() };
    return new Observable((subscriber) => {
      if (phases.inspector !== undefined) return;
      if (this.#isImportedByThread()) return this.#warnIfUnowned(name);
      if (first !== undefined) subscriber.next(first);
      if (subscriber.closed) return;
      const isElection = first !== undefined;
      const own: Subscribed = { ...evaluation, name, isElection, host: this.#host, replaced: new AbortController() };
      const begin = (): Observable<Item> => create(own.replaced.signal);
      if (isProduction()) return begin().subscribe(subscriber);
      const { subscribed } = apps();
      const rivals = [...subscribed].filter((other) => other.name === name && mayBeReload(own, other));
      subscribed.add(own);
      subscriber.add(() => subscribed.delete(own));
      if (rivals.length === 0) return begin().subscribe(subscriber);
      const settle = async () => await (await import('./hot-reload.ts')).settleRivals(own, rivals, begin);
      return observeLater(settle, (source) => source).subscribe(subscriber);
    });
  }

  #warnIfUnowned(name: string): void {
    if (getEnvironmentData(HAS_APP) === true) return;
    const why = 'only a handler thread has imported its module';
    logOf(this.#definition)('warn', `${name} runs nowhere, because ${why}. Import that module in your program too`);
  }

  #isImportedByThread(): boolean {
    if (phases.handlerFile === 'importing') return true;
    return this.#threadModule !== undefined && this.#threadModule === evaluatingModule(callSites());
  }
}

/** A development server evaluates an edited module again, but not the app's module that it imports. */
function mayBeReload(one: Evaluation, other: Evaluation): boolean {
  return one.definition !== other.definition || (one.module !== undefined && one.module === other.module);
}
